package diagnosis

import "time"

// Exposure describes what would be lost if the installation had to be restored from its backups.
type Exposure struct {
	// Material is an opaque token that changes with key material, the root key and its seals.
	// It is empty until a server has examined the database.
	Material string
	// State is an opaque token that changes with all other data that is worth a backup.
	State string

	// Keys is the number of KMS keys and HSM keys with material that is in no complete backup.
	Keys int
	// Since is when the oldest of that material appeared, by the installation's clock.
	Since time.Time `json:",omitzero"`

	// Continuous is set if continuous backups are expected. Error is that job's last error.
	Continuous bool   `json:",omitempty"`
	Error      string `json:",omitempty"`
}
