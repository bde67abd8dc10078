package installation

import (
	"cmp"
	"fmt"

	"keyward/internal/base/rootkey"
	"keyward/internal/installation/newseal"
)

// checkFirstSeal returns an error if a new installation would not get the seal that its operator
// wanted. For an existing installation, it only logs a warning.
func (c Config) checkFirstSeal(o Options, sealer rootkey.Sealer, isNew bool) error {
	if o.Temporary {
		return nil
	}

	mistake := cmp.Or(o.Mistake, rootkey.CheckFilled(sealer))
	if !isNew {
		if mistake != nil && o.Mode == Start {
			c.Log.Warn(mistake.Error())
		}
		return nil
	}

	createsKeyFile := c.Database == "" && sealer.Kind() == rootkey.KeyFile("").Kind()
	if mistake == nil && createsKeyFile {
		mistake = newseal.CheckKeyFile(c.SealKey, c.Data)
	}
	if mistake != nil {
		return fmt.Errorf("creating a new installation: %w", mistake)
	}
	return nil
}
