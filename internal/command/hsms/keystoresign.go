package hsms

import (
	"context"
	"crypto/rsa"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"keyward/internal/base/terminal"
	"keyward/internal/base/usertext"
	"keyward/internal/command/cli"
	"keyward/internal/command/cloudhsmcli"
	"keyward/internal/command/target"
)

// keyStoreSign is `keyward key-store sign`. It needs neither the API nor the HSMs.
type keyStoreSign struct {
	target.NoDiscovery
	File       string `arg:"" placeholder:"FILE" help:"The token file. The signature is added to it."`
	Admin      string `xor:"kind" help:"Approve the request as this HSM admin." absent:"show the request, then prompt" placeholder:"NAME"`
	MFA        bool   `xor:"kind" name:"mfa" help:"Sign the tokens of your own login. Never use this flag on a file from someone else."`
	PrivateKey string `help:"The PEM file with your RSA private key. An encrypted key requires openssl." absent:"prompt" placeholder:"FILE"`
}

// Run signs the file.
func (c *keyStoreSign) Run(ctx context.Context, env cli.Env) error {
	file, err := cloudhsmcli.OpenTokenFile(c.File)
	if err != nil {
		return err
	}

	if !c.MFA {
		if file.Request() == "" {
			return cli.Hinted(fmt.Errorf("%s is not a request for approval", c.File), "if it is for your own login, add --mfa")
		}
		_, _ = fmt.Fprintln(env.Stderr, terminal.VisibleLines(file.Request()))
		if err := askUnlessGiven(ctx, env, &c.Admin, "To approve this, type your user name: "); err != nil {
			return err
		}
	}

	if err := askUnlessGiven(ctx, env, &c.PrivateKey, "Private key file: "); err != nil {
		return err
	}
	key, err := readSigningKey(ctx, env, c.PrivateKey)
	if err != nil {
		return fmt.Errorf("reading the private key %s: %w", c.PrivateKey, err)
	}

	if c.MFA {
		err = file.SignChallenges(key)
	} else {
		err = file.Approve(c.Admin, key)
	}
	if err != nil {
		return err
	}

	_, err = fmt.Fprintf(env.Stdout, "Signed %s.\n", terminal.Visible(c.File))
	return err
}

func askUnlessGiven(ctx context.Context, env cli.Env, value *string, question string) error {
	if *value == "" {
		*value, _ = env.Dialog().Line(ctx, question) // an error is no answer
	}
	if *value == "" || strings.EqualFold(*value, "no") {
		return errors.New("nothing was signed")
	}
	return nil
}

var errEncryptedKey = errors.New("the key is encrypted")

// readSigningKey leaves encrypted keys, which AWS's guide recommends, to OpenSSL. It asks for the
// passphrase itself.
func readSigningKey(ctx context.Context, env cli.Env, path string) (*rsa.PrivateKey, error) {
	path, err := cli.ReadPath(path)
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if key, err := parseSigningKey(text); !errors.Is(err, errEncryptedKey) {
		return key, err
	}

	decrypt := exec.CommandContext(ctx, "openssl", "pkey", "-in", path)
	decrypt.Stdin = env.Stdin
	decrypt.Stderr = env.Stderr
	decrypt.Cancel = func() error { return decrypt.Process.Signal(os.Interrupt) } // lets it restore the echo
	if text, err = decrypt.Output(); err != nil {
		return nil, fmt.Errorf("decrypting it with openssl: %w", err)
	}
	return parseSigningKey(text)
}

func parseSigningKey(text []byte) (*rsa.PrivateKey, error) {
	defer clear(text)

	blocks, err := usertext.PEM(text)
	if err != nil {
		return nil, err
	}

	for _, block := range blocks {
		if block.Type == "ENCRYPTED PRIVATE KEY" || block.Headers["DEK-Info"] != "" {
			return nil, errEncryptedKey
		}
		if key, err := x509.ParsePKCS1PrivateKey(block.Bytes); err == nil {
			return key, nil
		}
		parsed, _ := x509.ParsePKCS8PrivateKey(block.Bytes)
		if key, ok := parsed.(*rsa.PrivateKey); ok {
			return key, nil
		}
	}
	return nil, errors.New("the file does not contain an RSA private key")
}
