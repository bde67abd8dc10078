package target

import "keyward/internal/backup"

// Command is implemented by every command.
type Command interface {
	// Needs may depend on the command's flags and arguments.
	Needs() Needs
}

// Needs describes how a command uses its installation. The zero value suits a command that only
// calls the API, and cannot do harm.
type Needs struct {
	Discovery Discovery

	// OpensData makes root run the command as the service's user. Other commands only call the API,
	// and stay root so that they can use root's files.
	OpensData bool
	// ChangesData records the login user in the audit log, because no API call would.
	ChangesData bool

	// A script that runs in the wrong directory must not harm production, so Destructive commands
	// ask first if the service was only discovered. Adding a seal or an identity provider counts too:
	// a test passphrase would unlock every key.
	Destructive bool

	// WritesBesideData is like OpensData, but only for a service that has a data directory.
	WritesBesideData bool
	// LacksSeal keeps ChangesData from trying the service's seal, which the operator has given up.
	LacksSeal bool

	// Diagnoses is for a command that also examines AWS and broken services. It learns from
	// InstallationFlags.FindAccount why there is no target. Without credentials it runs as the
	// service's user, unless it UsesRootFiles.
	Diagnoses     bool
	UsesRootFiles bool
}

// Discovery says which installations a command can use although the operator has not named them.
type Discovery int

// The values of Discovery.
const (
	DiscoverAll Discovery = iota // the installed service, or the installation of a pod
	DiscoverPod
	DiscoverNothing
)

// NoDiscovery is embedded in commands that need no installation, or only one that the operator names.
type NoDiscovery struct{}

// Needs implements Command.
func (NoDiscovery) Needs() Needs { return Needs{Discovery: DiscoverNothing} }

// BackupWriter is a Command that writes a backup to the path of its flag --to. The endpoint that it
// calls always belongs to the data that it reads.
type BackupWriter interface {
	// Inherit fills in the flags that the operator has left out.
	Inherit(line CommandLine, scheduled BackupOptions)
	// Prunes reports whether the command deletes older backups.
	Prunes() bool
	// UseExport makes the command move its file to a place that only root can write to.
	UseExport(*backup.Export)
}

// BackupOptions are the options of an installation's scheduled backups.
type BackupOptions struct {
	To             string
	PassphraseFile string
}
