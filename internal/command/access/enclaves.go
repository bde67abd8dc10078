package access

import (
	"context"
	"encoding/base64"
	"fmt"
	"os"
	"strings"
	"time"

	"keyward/internal/api/operation"
	"keyward/internal/base/terminal"
	"keyward/internal/base/usertext"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/operator"
	"keyward/internal/services/kms/attestation"
)

// EnclaveRoots is `keyward admin enclave-roots`.
type EnclaveRoots struct {
	File   string `help:"Trust the root certificates in this PEM file. Replaces the stored roots." xor:"change" placeholder:"FILE"`
	Remove bool   `help:"Stop trusting the stored root certificates." xor:"change"`
	cli.JSONFlag
	target.InstallationFlags
}

// Needs implements target.Command.
func (c *EnclaveRoots) Needs() target.Needs {
	return target.Needs{Destructive: c.File != "" || c.Remove}
}

// Help implements kong.HelpProvider.
func (*EnclaveRoots) Help() string {
	return "The root certificates apply to all accounts and nodes. Anyone who has a root CA's private key can satisfy " +
		"every kms:RecipientAttestation condition."
}

// Run stores the change, if there is one, and prints the roots.
func (c *EnclaveRoots) Run(ctx context.Context, env target.Env) error {
	roots, err := readAuthorities("the roots", c.File)
	if err != nil {
		return err
	}
	i, err := c.Open(ctx, env)
	if err != nil {
		return err
	}
	listing := "listing the roots"
	if c.File != "" || c.Remove {
		var out operator.PutEnclaveRootsOutput
		if err := i.Perform(ctx, "storing the roots", "PutEnclaveRoots", &operator.PutEnclaveRootsInput{Roots: operation.Optional(roots)}, &out); err != nil {
			return err
		}
		for _, warning := range out.SilentNodes {
			if _, err := fmt.Fprintln(env.Stderr, "Warning:", terminal.Visible(warning)); err != nil {
				return err
			}
		}
		listing = "the change is stored, but listing the roots failed"
	}
	var out operator.ListEnclaveRootsOutput
	if err := i.Perform(ctx, listing, "ListEnclaveRoots", &operator.ListEnclaveRootsInput{}, &out); err != nil {
		return err
	}
	env.Record(out)
	_, err = fmt.Fprint(env.Stdout, describeRoots(&out))
	return err
}

func describeRoots(list *operator.ListEnclaveRootsOutput) (report string) {
	if len(list.Roots) == 0 {
		report = "No root certificate is stored, so attestation documents from real enclaves are rejected.\n"
	}
	for _, root := range list.Roots {
		origin := "not AWS's published root"
		if *root.Fingerprint == attestation.AWSFingerprint {
			origin = "AWS's published root"
		}
		report += fmt.Sprintf("Trusted until %s: %s\n  SHA-256 %s (%s)\n",
			root.NotAfter.Format(time.DateOnly), terminal.Visible(*root.Subject), *root.Fingerprint, origin)
	}
	if *list.TrustsTestCA {
		report += "Attestation documents from \"keyward attest\" are trusted while keyward runs with --dev.\n"
	}
	return report
}

// AttestCommand is `keyward attest`.
type AttestCommand struct {
	target.NoDiscovery
	PublicKey string        `help:"The enclave's public RSA key, in PEM or DER." required:"" placeholder:"FILE"`
	PCR       []string      `help:"The value of a platform configuration register (PCR), usually 96 hexadecimal digits. PCR 0 is the image's digest. Repeat the flag for more registers." name:"pcr" absent:"zeros in PCR 0 to 15" placeholder:"INDEX=HEX"`
	Age       time.Duration `help:"Backdate the document by this duration. Documents expire after 5m." absent:"0s" placeholder:"DURATION"`
	target.InstallationFlags
}

// Run prints the document in base64.
func (c *AttestCommand) Run(ctx context.Context, env target.Env) error {
	key, err := readEnclaveKey(c.PublicKey)
	if err != nil {
		return cli.Hinted(fmt.Errorf("reading the public key in %s: %w", c.PublicKey, err), "openssl rsa -in PRIVATE-KEY -pubout -out FILE")
	}
	in := operator.AttestTestEnclaveInput{PublicKey: key, Pcrs: map[string]string{}, AgeSeconds: new(int64(c.Age / time.Second))}
	for _, pcr := range c.PCR {
		index, value, ok := strings.Cut(pcr, "=")
		if _, repeated := in.Pcrs[index]; !ok || repeated {
			return fmt.Errorf("--pcr %q: write INDEX=HEX, once for each register", pcr)
		}
		in.Pcrs[index] = value
	}
	var out operator.AttestTestEnclaveOutput
	if err := c.CallOnce(ctx, env, "creating the attestation document", "AttestTestEnclave", &in, &out); err != nil {
		return err
	}
	_, err = fmt.Fprintln(env.Stdout, base64.StdEncoding.EncodeToString(out.AttestationDocument))
	return err
}

// readEnclaveKey returns the public key in a file as DER. It checks the key, so that a private one is never sent.
func readEnclaveKey(path string) ([]byte, error) {
	saved, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if _, err := attestation.ParseKey(saved); err == nil {
		return saved, nil
	}
	blocks, err := usertext.PEM(saved)
	if err != nil {
		return nil, err
	}
	if blocks[0].Type != "PUBLIC KEY" {
		return nil, fmt.Errorf("the PEM type is %q instead of \"PUBLIC KEY\"", blocks[0].Type)
	}
	_, err = attestation.ParseKey(blocks[0].Bytes)
	return blocks[0].Bytes, err
}
