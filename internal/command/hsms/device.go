package hsms

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"keyward/internal/base/hardening"
	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/installation/deviceseal"
	"keyward/internal/pkcs11/device"
)

// DeviceCommand is `keyward device …`.
type DeviceCommand struct {
	Check deviceCheck `cmd:"" help:"Check that a key in a PKCS #11 device can be used to seal (encrypt) the root key."`
}

type deviceCheck struct {
	target.NoDiscovery
	URI       string `arg:"" help:"The key's URI, such as 'pkcs11:token=LABEL;object=LABEL?module-path=LIBRARY&pin-source=FILE'."`
	CreateKey bool   `help:"Create a non-extractable AES-256 key if no key with this label exists."`
	cli.JSONFlag

	steps []finding // that have succeeded
}

// Help implements kong.HelpProvider.
func (*deviceCheck) Help() string {
	return "Loads the vendor's library, logs in once, and encrypts and decrypts with the key. " +
		"Asks for confirmation if an incorrect PIN would lock the token. " +
		"To test an existing seal, use \"admin seal list --seal URI\" instead."
}

// Run prints a line for each step that succeeds, and returns the error of the first one that fails.
func (c *deviceCheck) Run(ctx context.Context, env cli.Env) error {
	defer func() { recordFindings(env, c.steps) }()
	uri, err := device.ParseURI(c.URI)
	if err != nil {
		return err
	}
	if err := hardening.Process(); err != nil {
		return err
	}
	pin, err := deviceseal.ReadPIN(uri)
	if err != nil {
		return err
	}
	defer pin.Wipe()
	d, err := device.Start(ctx, device.Program(), uri)
	if err != nil {
		return err
	}
	defer d.Close()
	c.printStep(env, markWell, "library", d.Library)
	token, err := d.FindToken(ctx)
	if err != nil {
		return err
	}
	c.printStep(env, markWell, "token", fmt.Sprintf("%s: %s, %s, serial %s", token.Label, token.Manufacturer, token.Model, token.Serial))
	if token.IsKeyward() {
		c.printStep(env, markWarning, "token", "keyward's HSMs can seal another installation's root key, but not their own")
	}
	const question = "One more wrong PIN locks the token. Try the PIN in %s?"
	if err := d.Login(ctx, pin, token.LastTry && env.Confirms(ctx, question, terminal.Visible(uri.PINFile))); err != nil {
		return err
	}
	if d.PINExamined {
		c.printStep(env, markWell, "login", "with the PIN in "+uri.PINFile)
	} else {
		c.printStep(env, markWarning, "login", "already logged in, so the token did not verify the PIN in "+uri.PINFile)
	}
	return c.checkKey(ctx, env, d, uri.Object)
}

func (c *deviceCheck) checkKey(ctx context.Context, env cli.Env, d *device.Device, label string) error {
	created := ""
	key, err := d.FindKey(ctx, label)
	if c.CreateKey && device.CauseOf(err) == device.NoKey {
		if err = d.GenerateKey(ctx, label); err == nil {
			created = ", newly created"
			key, err = d.FindKey(ctx, label)
		}
	}
	if err != nil {
		return err
	}
	mark, protection := markWell, "not extractable"
	if key.Extractable {
		mark, protection = markWarning, "extractable: anybody with the PIN can copy it out of the device"
	} else if key.Silent {
		mark, protection = markWarning, "the device does not report whether the key is extractable"
	}
	c.printStep(env, mark, "key", fmt.Sprintf("%s: %s, %s%s", label, key.Type, protection, created))
	c.printStep(env, markWell, "scheme", key.Scheme)

	plaintext, aad := secret.FromString(rand.Text()), []byte("keyward device check")
	ciphertext, err := d.Encrypt(ctx, label, plaintext, aad)
	if err != nil {
		return err
	}
	began := time.Now()
	decrypted, err := d.Decrypt(ctx, label, ciphertext, aad)
	if err != nil {
		return err
	}
	if !decrypted.Equal(plaintext) {
		return errors.New("the device failed the round-trip test: the decrypted data does not match the original")
	}
	c.printStep(env, markWell, "time", fmt.Sprintf("%.1f ms per decryption", time.Since(began).Seconds()*1000))
	return nil
}

func (c *deviceCheck) printStep(env cli.Env, mark, step, result string) {
	c.steps = append(c.steps, finding{mark: mark, part: step, text: result})
	_, _ = fmt.Fprintf(env.Stdout, "%s %-8s  %s\n", mark, step, terminal.Visible(result)) // the exit status has the result
}
