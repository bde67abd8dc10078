package rootkey

import (
	"crypto/fips140"
	"errors"
)

// checkFIPSMode returns an error if Go's FIPS 140 mode forbids the cipher of the root key.
func checkFIPSMode() error {
	if fips140.Enforced() {
		return errors.New("GODEBUG=fips140=only is not supported, because it forbids the AES-GCM interface " +
			"that XAES-256-GCM requires: set GODEBUG=fips140=on instead")
	}
	return nil
}
