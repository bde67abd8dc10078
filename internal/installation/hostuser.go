package installation

import (
	"context"
	"errors"

	"keyward/internal/api/audit"
)

// HostUser identifies, for the audit log, who uses a seal in place of an access key. The command
// reports it, so it is as trustworthy as root on that host.
type HostUser struct {
	Name    string `json:"name"`
	Command string `json:"command"` // without arguments, which may be secret
}

// sessionName contains a colon, so that it cannot be mistaken for the name of an IAM user.
func (u HostUser) sessionName() string {
	if u.Name == "" {
		return ""
	}
	return "host:" + u.Name
}

func (u HostUser) members() audit.Members {
	if u.Name == "" {
		return nil
	}
	return audit.Members{{Name: "hostUser", Value: u.Name}, {Name: "command", Value: u.Command}}
}

// HomeRegion returns the Region of an installation's first startup.
func HomeRegion(ctx context.Context, c Config) (string, error) {
	i, err := Open(ctx, c, Options{Mode: Read})
	if err != nil {
		return "", err
	}

	home, err := i.storedHome(ctx)
	return home.Region, errors.Join(err, i.Close())
}
