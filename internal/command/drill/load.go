package drill

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// LoadLog returns the file with the output of StartLoad's clients.
func LoadLog(data string) string { return filepath.Join(Dir(data), "load.log") }

// StartLoad lets clients use the drill's key in the background until the drill ends.
func (s *Site) StartLoad(ctx context.Context, clients int) error {
	if s.Before.KeyARN == "" {
		return errors.New("cannot generate load: the key store has no usable key")
	}
	command, err := s.cli.command(context.WithoutCancel(ctx),
		"load", "--key-id", Alias, "--clients", fmt.Sprint(clients), "--duration", "12h")
	if err != nil {
		return err
	}
	out, err := os.OpenFile(LoadLog(s.Data), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return fmt.Errorf("opening the load generator's log: %w", err)
	}
	defer func() { _ = out.Close() }() // nothing was written here
	command.Stdout = out
	return s.startBackground(load, command)
}
