package settings

import "slices"

// Property is a fact about a flag. Flags declare their properties in the struct tag "setting".
type Property string

// The properties of flags.
const (
	Seal       Property = "seal"        // selects the seal
	Storage    Property = "storage"     // locates the keys
	Permanent  Property = "permanent"   // cannot change after the first startup
	Unsaved    Property = "unsaved"     // omitted from backups: a password, or for one startup only
	Unportable Property = "unportable"  // not inherited by a restored installation or by a node
	PerHost    Property = "per-host"    // differs between nodes
	SecretFile Property = "secret-file" // operators may enter the secret instead of its file name
	Writable   Property = "writable"    // a directory that the server writes to
	Address    Property = "address"     // a local address that the server binds
	TestOnly   Property = "test-only"   // unsafe in production

	// These two follow from the flag's placeholder.
	FilePath      Property = "file"
	DirectoryPath Property = "directory"
)

// Flag is the declaration of a setting.
type Flag struct {
	Name       string
	Properties []Property
	Default    []string

	Variable string // its environment variable, or ""

	// Normalize returns values in their canonical form, with one string for each item of a list.
	// It returns invalid values unchanged.
	Normalize func(texts []string) []string
}

// Is reports whether the flag has any of the properties.
func (f Flag) Is(properties ...Property) bool {
	return slices.ContainsFunc(f.Properties, func(p Property) bool {
		return slices.Contains(properties, p)
	})
}

// IsPath reports whether the flag's value is a file or directory.
func (f Flag) IsPath() bool { return f.Is(FilePath, DirectoryPath) }

// Flags are the flags of a command, by name.
type Flags map[string]Flag

// Schema returns the flags of the command that the arguments select, such as "admin", "backup".
type Schema func(args ...string) Flags
