package daemon

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"golang.org/x/sys/unix"

	"keyward/internal/base/runas"
	"keyward/internal/base/settings"
	"keyward/internal/command/cli"
)

// Resources are what a command uses after it has dropped root. Empty paths are ignored.
type Resources struct {
	Reads  []string
	Writes []string
	listen []string
	Device bool   // a TPM, a PKCS #11 library or an SDK opens files that keyward cannot list
	config []byte // the content of --config, or nil
}

// databaseFiles matches the parameters of a PostgreSQL URL that can name a file or socket.
var databaseFiles = regexp.MustCompile(`(?:host|file|cert|key)=([^&\s]+)`)

// Resources lists what a server's settings refer to. dirs are the directories that it writes to.
func (c *Configuration) Resources(env cli.Env, dirs ...string) Resources {
	r := Resources{Writes: dirs}
	if c.file != nil {
		r.config = c.file.Text
	}

	for name, s := range c.Effective {
		switch {
		case len(s.Values) == 0 || name == "config":
		case s.Is(settings.FilePath):
			r.Reads = append(r.Reads, s.Values...)
		case s.Is(settings.Address):
			r.listen = append(r.listen, s.Values...)
		case name == "seal":
			r.Device = true
		case name == "database":
			for _, match := range databaseFiles.FindAllStringSubmatch(s.Values[0], -1) {
				r.Reads = append(r.Reads, match[1])
			}
			for _, variable := range []string{"PGPASSFILE", "PGSSLKEY", "PGSSLCERT", "PGSSLROOTCERT"} {
				r.Reads = append(r.Reads, env.Getenv(variable))
			}
			home := env.Getenv("HOME")
			r.Reads = append(r.Reads, filepath.Join(home, ".pgpass"), filepath.Join(home, ".postgresql"))
		}
	}
	return r
}

// DropRoot makes the process the owner's, so that even a crash leaves no files that belong to root.
// If the owner cannot use all resources, the command starts over with the privileges that they need.
func DropRoot(env cli.Env, owner runas.Account, r Resources) error {
	r.Writes = slices.DeleteFunc(r.Writes, func(path string) bool { return path == "" })
	keep := r.privileges(owner)
	if keep == 0 {
		return owner.Become()
	}

	if keep != runas.BindLowPorts {
		for _, path := range r.Writes {
			if err := owner.CheckLinks(path); err != nil {
				return cli.Hinted(err, "remove the link; if you created it yourself: chown -h root LINK")
			}
		}
	}

	args := slices.Clone(env.Args)
	if r.config != nil { // the original may be a pipe, or readable only by root
		path, err := inheritedPipe(owner, r.config)
		if err != nil {
			return fmt.Errorf("passing --config to user %s: %w", owner.Name, err)
		}
		args = append(args, "--config", path)
	}
	return owner.Exec(keep, args)
}

func (r Resources) privileges(owner runas.Account) (keep runas.Privileges) {
	program, _ := os.Executable() // for child processes, which report an error
	keep = owner.NeedsToRead(program)
	if info, err := os.Stat(program); r.Device || err == nil && keep != 0 && info.Mode()&0o001 == 0 {
		keep |= runas.UseAnyFile
	}

	for _, path := range r.Reads {
		keep |= owner.NeedsToRead(path)
	}
	for _, path := range r.Writes {
		keep |= owner.NeedsToWrite(path)
	}

	for _, address := range r.listen {
		_, service, _ := net.SplitHostPort(address) // the server reports an invalid address
		if port, _ := net.LookupPort("tcp", service); port > 0 && port < 1024 {
			keep |= runas.BindLowPorts
		}
	}
	return keep
}

// inheritedPipe returns a path from which the owner can read content once, after execve(2).
func inheritedPipe(owner runas.Account, content []byte) (string, error) {
	var ends [2]int
	if err := unix.Pipe(ends[:]); err != nil {
		return "", err
	}
	_ = unix.Fchown(ends[0], owner.UID, owner.GID) // only Linux supports and requires this

	// Content that exceeds the pipe's buffer must fail rather than block.
	writer := os.NewFile(uintptr(ends[1]), "pipe")
	err := unix.SetNonblock(ends[1], true)
	if err == nil {
		_, err = writer.Write(content)
	}
	return fmt.Sprint("/dev/fd/", ends[0]), errors.Join(err, writer.Close())
}
