package xks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"keyward/internal/api/xks"
	"keyward/internal/api/xks/keytrial"
	"keyward/internal/base/filelock"
	"keyward/internal/base/servicedir"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/xksproxy"
	"keyward/internal/xksproxy/xkskeys"
)

// keysTimeout limits the time that a command of xks-proxy waits for the HSMs.
const keysTimeout = time.Minute

// withKeys logs in to the folder's device or cluster, and calls use.
func (f proxyFolder) withKeys(ctx context.Context, env cli.Env, use func(context.Context, *xksproxy.Settings, xks.Keys) error) error {
	s, err := f.Data.Read()
	if err != nil {
		return f.withHint(err)
	}
	ctx, cancel := context.WithTimeout(ctx, keysTimeout)
	defer cancel()
	keys, err := f.openKeys(ctx, s, errorsOnly(env))
	if err != nil {
		return f.withHint(err)
	}
	defer keys.Close()
	return f.withHint(use(ctx, s, keys))
}

func errorsOnly(env cli.Env) *slog.Logger {
	return slog.New(slog.NewTextHandler(env.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
}

func checkKeyIDs(ids ...string) error {
	for _, id := range ids {
		if !xks.ValidKeyID(id) {
			return fmt.Errorf("%q is not a valid external key ID: use 1 to 128 letters, digits, dots, "+
				"hyphens and underscores", id)
		}
	}
	return nil
}

type xksCreateKey struct {
	proxyFolder
	Label      string `arg:"" help:"The key's label. Use the label as the external key ID in \"aws kms create-key --xks-key-id\"."`
	ReuseLabel bool   `help:"Reuse the label of a deleted key. The new key cannot encrypt until you run \"accept-key\"."`
}

// Run prints the external key ID.
func (c *xksCreateKey) Run(ctx context.Context, env cli.Env) error {
	if err := checkKeyIDs(c.Label); err != nil {
		return err
	}
	return c.withKeys(ctx, env, func(ctx context.Context, _ *xksproxy.Settings, keys xks.Keys) error {
		// Two commands could both find the label unused. The folder's own lock would make "disable" wait for a device that hangs.
		lock, err := servicedir.OpenFile(c.Data.Path("create-key.lock"), os.O_RDONLY|os.O_CREATE, 0o644) // the owner can open one that root made
		if err != nil {
			return err
		}
		defer func() { _ = lock.Close() }() // nothing is written
		if err := filelock.Lock(lock); err != nil {
			return fmt.Errorf("locking %s: %w", lock.Name(), err)
		}
		return c.create(ctx, env, keys)
	})
}

// create also makes the key's test ciphertext. If that fails, the key exists all the same, and the running proxy makes it.
func (c *xksCreateKey) create(ctx context.Context, env cli.Env, keys xks.Keys) error {
	if err := c.checkLabel(ctx, keys); err != nil {
		return err
	}
	if err := keys.Generate(ctx, c.Label); err != nil {
		return cli.Hinted(errors.New(err.Error()), c.command("list-keys")) // without the device's hint for seals
	}
	if err := keytrial.Try(ctx, xksproxy.TriedKey{Folder: c.Data, Keys: keys, ID: c.Label}); errors.Is(err, keytrial.ErrReplaced) {
		_, _ = fmt.Fprintf(env.Stderr, "The key cannot encrypt until you accept it:\n  %s\n", c.command("accept-key", c.Label))
	} else if err != nil {
		_, _ = fmt.Fprintf(env.Stderr, "keyward: the key was created, but testing it failed: %s\n", terminal.Visible(err.Error()))
	}
	_, err := fmt.Fprintln(env.Stdout, c.Label)
	return err
}

// checkLabel refuses the label of a key that is gone. Keys that an earlier release deleted have left only their counts.
func (c *xksCreateKey) checkLabel(ctx context.Context, keys xks.Keys) error {
	tests, err := c.Data.TestCiphertexts()
	if err != nil || c.ReuseLabel {
		return err
	}
	if _, known := tests[c.Label]; !known && !xkskeys.Counted(c.Data.Path(xksproxy.CountsFile), c.Label) {
		return nil
	}
	switch _, err := keys.Find(ctx, c.Label); {
	case err == nil:
		return cli.Hinted(fmt.Errorf("a key with the label %s already exists", c.Label), c.command("list-keys"))
	case xks.NameOf(err) != xks.KeyNotFound:
		return err
	}
	return cli.Hinted(fmt.Errorf("the label %s belonged to a key that no longer exists, "+
		"and a new key cannot decrypt that key's data", c.Label),
		"restore that key from a backup, or choose another label; if its data is lost permanently, add --reuse-label")
}

type xksListKeys struct {
	cli.JSONFlag
	proxyFolder
}

// Run prints a table of the keys.
func (c *xksListKeys) Run(ctx context.Context, env cli.Env) error {
	return c.withKeys(ctx, env, func(ctx context.Context, s *xksproxy.Settings, keys xks.Keys) error {
		all, err := keys.List(ctx)
		if err != nil {
			return err
		}
		tests, err := c.Data.TestCiphertexts()
		if err != nil {
			return err
		}
		slices.SortFunc(all, func(a, b xks.Key) int { return strings.Compare(a.ID, b.ID) })
		labels := make(map[string]int)
		for _, key := range all {
			labels[key.ID]++
		}
		var listed []cli.Object
		table := tabwriter.NewWriter(env.Stdout, 0, 0, 2, ' ', 0)
		fmt.Fprintln(table, "KEY\tSPEC\tUSAGE\tSTATUS\tMESSAGES\tNOTE")
		for _, key := range all {
			status := xks.Enabled
			if s.Disabled || slices.Contains(s.DisabledKeys, key.ID) {
				status = xks.Disabled
			}
			messages, note := "-", objection(key, labels[key.ID])
			if s.Device != "" && !s.DeriveKeys { // only AES-GCM has a limit
				messages = fmt.Sprint(key.Messages)
			}
			if s.Device != "" && key.ID == s.HealthKey() {
				note = "only for health checks"
			} else if _, known := tests[key.ID]; known && status == xks.Enabled && c.replaced(ctx, keys, key.ID) {
				note = "replaced: another key had this label, so encryption is blocked"
			}
			fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\n",
				terminal.Visible(key.ID), key.Spec, strings.Join(xksproxy.Usage(key), ","), status, messages, note)
			listed = append(listed, cli.Object{"id": key.ID, "spec": key.Spec, "usage": xksproxy.Usage(key), "status": status, "messages": key.Messages, "note": note})
		}
		env.Record(cli.Object{"keys": listed})
		return table.Flush()
	})
}

func (c *xksListKeys) replaced(ctx context.Context, keys xks.Keys, label string) bool {
	return errors.Is(keytrial.Try(ctx, xksproxy.TriedKey{Folder: c.Data, Keys: keys, ID: label}), keytrial.ErrReplaced)
}

// objection returns the worst reason against using a key, or "". namesakes is the number of keys with its label.
func objection(key xks.Key, namesakes int) string {
	switch {
	case !xks.ValidKeyID(key.ID):
		return "unusable: the label is not a valid ID"
	case namesakes > 1:
		return "unusable: several keys have this label"
	case key.Spec != xks.AES256 || !key.Encrypt || !key.Decrypt:
		return "unusable: the KMS needs AES_256, ENCRYPT and DECRYPT"
	case key.Extractable:
		return "extractable: it can be copied out of the HSM"
	}
	return ""
}

type xksDisable struct {
	proxyFolder
	Keys []string `arg:"" optional:"" name:"key" help:"The labels of the keys to disable. Omit to disable the whole key store." list:""`
}

// Run changes the settings before it looks for mistyped labels, so it also works while the HSMs do not.
func (c *xksDisable) Run(ctx context.Context, env cli.Env) error {
	if err := checkKeyIDs(c.Keys...); err != nil {
		return err
	}
	err := c.Data.Change(func(s *xksproxy.Settings) error {
		s.Disabled = s.Disabled || len(c.Keys) == 0
		s.DisabledKeys = slices.Compact(slices.Sorted(slices.Values(append(s.DisabledKeys, c.Keys...))))
		return nil
	})
	if err != nil {
		return c.withHint(err)
	}
	if _, err := fmt.Fprintf(env.Stdout, "disabled %s; run the same command for each copy of the proxy directory\n", keysOrStore(c.Keys)); err != nil || len(c.Keys) == 0 {
		return err
	}
	err = c.withKeys(ctx, env, func(ctx context.Context, _ *xksproxy.Settings, keys xks.Keys) error {
		for _, id := range c.Keys {
			if _, err := keys.Find(ctx, id); xks.NameOf(err) == xks.KeyNotFound {
				return fmt.Errorf("no key has the label %s, so the key that you meant may still work: %w", id, errNoSuchLabel)
			} else if err != nil {
				return err
			}
		}
		return nil
	})
	if errors.Is(err, errNoSuchLabel) {
		return cli.Hinted(err, c.command("list-keys"))
	} else if err != nil {
		_, _ = fmt.Fprintf(env.Stderr, "keyward: could not verify that the labels exist: %s\n", terminal.Visible(err.Error()))
	}
	return nil
}

var errNoSuchLabel = errors.New("check the spelling")

func keysOrStore(keys []string) string {
	if len(keys) == 0 {
		return "the key store"
	}
	return strings.Join(keys, ", ")
}

type xksEnable struct {
	proxyFolder
	Keys []string `arg:"" optional:"" name:"key" help:"The labels of the keys to enable. Omit to enable the key store; individually disabled keys stay disabled." list:""`
}

// Run also prints what remains disabled.
func (c *xksEnable) Run(env cli.Env) error {
	if err := checkKeyIDs(c.Keys...); err != nil {
		return err
	}
	text := "enabled " + keysOrStore(c.Keys) + "\n"
	err := c.Data.Change(func(s *xksproxy.Settings) error {
		s.Disabled = s.Disabled && len(c.Keys) > 0
		s.DisabledKeys = slices.DeleteFunc(s.DisabledKeys, func(id string) bool { return slices.Contains(c.Keys, id) })
		if s.Disabled {
			text += "still disabled: the key store\n"
		}
		if len(s.DisabledKeys) > 0 {
			text += "still disabled: " + terminal.Visible(keysOrStore(s.DisabledKeys)) + "\n"
		}
		return nil
	})
	if err != nil {
		return c.withHint(err)
	}
	_, err = fmt.Fprint(env.Stdout, text)
	return err
}

type xksCredential struct {
	Add    xksCredentialAdd    `cmd:"" help:"Add another credential, and print its access key ID."`
	Remove xksCredentialRemove `cmd:"" help:"Remove a credential that the KMS no longer uses."`
}

type xksCredentialAdd struct{ proxyFolder }

// Run prints no secret. The AWS CLI reads it from a file.
func (c *xksCredentialAdd) Run(env cli.Env) error {
	added, previous := xksproxy.NewCredential(), ""
	err := c.Data.Change(func(s *xksproxy.Settings) error {
		previous = s.Credentials[len(s.Credentials)-1].AccessKeyID
		s.Credentials = append(s.Credentials, added)
		return nil
	})
	if err != nil {
		return c.withHint(err)
	}
	_, err = fmt.Fprintln(env.Stdout, added.AccessKeyID)
	_, _ = fmt.Fprintf(env.Stderr, "Next, copy %s to the other proxies of this key store, if any. Then:\n"+
		"  %s\nWhen the audit log shows only the new credential, which takes up to five minutes with AWS:\n"+
		"  %s\n",
		terminal.Visible(c.Data.Path(xksproxy.SettingsFile)),
		terminal.Commandf(`aws kms update-custom-key-store --custom-key-store-id "$STORE" --cli-input-json %s`, "file://"+c.Data.Path(xksproxy.CredentialFile)),
		c.command("credential", "remove", previous))
	return err
}

type xksCredentialRemove struct {
	proxyFolder
	AccessKeyID string `arg:"" name:"access-key-id" help:"The access key ID of the credential."`
}

// Run keeps the last credential.
func (c *xksCredentialRemove) Run(env cli.Env) error {
	err := c.Data.Change(func(s *xksproxy.Settings) error {
		var ids []string
		for _, credential := range s.Credentials {
			ids = append(ids, credential.AccessKeyID)
		}
		n := slices.Index(ids, c.AccessKeyID)
		if n < 0 { // the argument may be a secret
			return fmt.Errorf("the proxy has no such credential; it has %s", strings.Join(ids, ", "))
		}
		if len(ids) == 1 {
			return cli.Hinted(errors.New("cannot remove the last credential"), c.command("credential", "add")+", or stop all requests: "+c.command("disable"))
		}
		s.Credentials = slices.Delete(s.Credentials, n, n+1)
		return nil
	})
	if err != nil {
		return c.withHint(err)
	}
	_, err = fmt.Fprintln(env.Stdout, "removed", terminal.Visible(c.AccessKeyID))
	return err
}
