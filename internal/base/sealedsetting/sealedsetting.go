// Package sealedsetting names the settings in the database that only the root key protects. A rotation of the root key covers these
// settings and no others, and the check of a backup opens them. Code that stores a secret as a setting must take its name from here.
//
// Never remove or change a name: databases of earlier releases have it.
package sealedsetting

import (
	"slices"
	"strings"
)

// The name of a setting is also the purpose that its value is sealed for, unless a comment says otherwise.
var (
	AdministratorKey  = declare("administrator access key") // each start of `keyward up` writes it to the file env
	EndpointAuthority = declare("endpoint authority")
	EndpointACME      = declare("endpoint acme")
	ExampleStore      = declare("example store") // like KeyStore, for the example
	TrailKey          = declare("trail signing key")
	RetiredTrailKeys  = declare("trail retired keys") // a JSON list, the oldest first
	HSMAuthority      = declare("cloudhsm/authority") // has a purpose of its own
	// ManufacturerShares has the HSMs' shares of the keys of clusters' backups. The first one is for new backups. An HSM has sealed each.
	ManufacturerShares = declare("cloudhsm/manufacturer share")
)

const keyStorePrefix = "key store "

var declared []string

func declare(name string) string {
	declared = append(declared, name)
	return name
}

// KeyStore returns the name of the setting with the progress and the passwords of a key store that package provision builds.
func KeyStore(name string) string { return keyStorePrefix + name }

// Fixed returns all names except those of KeyStore.
func Fixed() []string { return slices.Clone(declared) }

// Is reports whether a setting is a sealed one.
func Is(name string) bool {
	return strings.HasPrefix(name, keyStorePrefix) || slices.Contains(declared, name)
}

// Purpose returns the purpose that a setting's value is sealed for.
func Purpose(name string) string {
	if name == HSMAuthority {
		return "cloudhsm authority"
	}
	return name
}

// ProtectsKeys reports whether HSMs or cluster backups cannot be used without a setting.
func ProtectsKeys(name string) bool { return name == HSMAuthority || name == ManufacturerShares }
