package keys

import "github.com/aws/aws-sdk-go-v2/service/kms/types"

// Format is the format of the ciphertexts that a key writes. Every key decrypts all formats. Related
// multi-Region keys share it.
type Format int

// These numbers are stored.
const (
	FormatCompact Format = 0 // see ciphertext.go
	FormatAWS     Format = 1 // has the length and the prefix of AWS KMS's ciphertexts; see frame.go
)

// String returns the name that users see.
func (f Format) String() string {
	if f == FormatAWS {
		return "aws"
	}
	return "compact"
}

// ParseFormat reverses Format.String.
func ParseFormat(name string) (_ Format, ok bool) {
	for _, f := range []Format{FormatCompact, FormatAWS} {
		if f.String() == name {
			return f, true
		}
	}
	return 0, false
}

// HasFormat reports whether k.Format applies. Other key specs have standard formats, and AWS managed
// keys never encrypt.
func (k *Key) HasFormat() bool { return k.Spec == types.KeySpecSymmetricDefault && !k.Managed }

// ChooseFormat sets the format of a new key, in the transaction that inserts it. During a rolling
// upgrade, the older nodes can neither decrypt FormatAWS nor verify the record of such a key.
func (k *Key) ChooseFormat(tx Tx) error {
	k.Format = FormatCompact
	if !k.HasFormat() {
		return nil
	}

	finished, err := tx.UpgradeFinished()
	if finished {
		k.Format = FormatAWS
	}
	return err
}
