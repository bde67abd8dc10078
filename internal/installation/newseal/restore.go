package newseal

import (
	"path/filepath"

	"keyward/internal/base/rootkey"
)

// Original is what a backup reveals about the seal of its installation.
type Original struct {
	// SealInData is nil if the backup does not record whether a key file in the data directory was a seal.
	SealInData *bool
	// Flags are the server's flags, with absolute paths. They are nil if the backup has none.
	Flags map[string][]string
	Nodes bool
	Seals []rootkey.Seal // the oldest first
}

// HadSealInData reports whether the installation is known to have kept its seal in its data directory.
func (o Original) HadSealInData() bool {
	keyFile := o.flag("seal-key")
	switch {
	case o.Nodes, o.flag("seal") != "", o.flag("seal-passphrase-file") != "":
		return false
	case keyFile != "":
		return o.flag("data") != "" && filepath.Dir(keyFile) == o.flag("data")
	case o.SealInData != nil:
		return *o.SealInData
	default:
		// A server without seal flags had the default key file, or a passphrase in its environment.
		return o.Flags != nil && len(o.Seals) > 0 && o.Seals[0].IsKeyFile()
	}
}

func (o Original) flag(name string) string {
	if values := o.Flags[name]; len(values) > 0 {
		return values[0]
	}
	return ""
}
