package hsms

import (
	"bytes"
	"cmp"
	"context"
	"debug/elf"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"keyward/internal/base/servicedir"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/cloudhsmcli"
	"keyward/internal/command/clusters"
	"keyward/internal/diagnosis"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/installation"
	"keyward/internal/pkcs11/rpc"
	"keyward/internal/setup"
)

// pkcs11Check is `keyward pkcs11 check`.
type pkcs11Check struct {
	cli.JSONFlag
	pkcs11Flags
	FailOnExpiry bool `help:"Exit with status 1 if a client or cluster certificate is about to expire. Pinned cluster certificates are ignored."`
}

// finding is the result of one check. next is the command that repairs it, or empty.
type finding struct{ mark, part, text, next string }

const (
	markWell    = "✓"
	markBroken  = "✗"
	markUnknown = "·"
	markWarning = "!" // programs work, so the exit status is 0
)

// markStates has the word for each mark in the output of --json.
var markStates = map[string]string{markWell: "ok", markBroken: "broken", markUnknown: "unknown", markWarning: "warning"}

// recordFindings records the result of checks for --json.
func recordFindings(env cli.Env, found []finding) {
	var checks []cli.Object
	for _, f := range found {
		checks = append(checks, cli.Object{"name": f.part, "state": markStates[f.mark], "text": f.text, "next": f.next})
	}
	env.Record(cli.Object{"checks": checks})
}

// Run prints a line for each thing that a program needs. The exit status is 1 if one is missing.
func (c *pkcs11Check) Run(ctx context.Context, env cli.Env) error {
	found := append(checkLibrary(ctx, env), c.checkClusters(ctx, env)...)
	recordFindings(env, found)
	var failed error
	for _, f := range found {
		if _, err := fmt.Fprintf(env.Stdout, "%s %-8s  %s\n", f.mark, f.part, terminal.Visible(f.text)); err != nil {
			return err
		}
		if f.next != "" {
			if _, err := fmt.Fprintf(env.Stdout, "            next: %s\n", f.next); err != nil {
				return err
			}
		}
		if f.mark == markBroken {
			failed = cli.ExitStatus(1)
		}
	}
	return failed
}

// checkLibrary checks that there is a library, and that it starts keyward. Links may give a library any name.
func checkLibrary(ctx context.Context, env cli.Env) []finding {
	path := cmp.Or(env.Getenv(installation.ModuleVariable), installation.PKCS11Module())
	content, err := os.ReadFile(path)
	if filepath.Base(path) != installation.LibraryName && !bytes.Contains(content, []byte(installation.LibraryName)) {
		return []finding{checkP11Kit(path, content, err), checkVariable(env)}
	}
	if err == nil {
		if _, err = elf.NewFile(bytes.NewReader(content)); err != nil {
			err = fmt.Errorf("%s is corrupted: %w", path, err)
		}
	}
	if err != nil {
		return []finding{{markBroken, "library", err.Error(), "reinstall keyward, or run make in the source tree " +
			"(docs/hsms/pkcs11.md#the-library)"}}
	}
	program := installation.ProgramOf(path)
	if err := greet(ctx, program); err != nil {
		return []finding{{markBroken, "library", fmt.Sprintf("%s cannot start keyward: %v", path, err), "put keyward into the library's directory"}}
	}
	return []finding{{markWell, "library", path + ", which starts " + program, ""}}
}

// greetTimeout is the library's GREETING_MS.
const greetTimeout = 30 * time.Second

// greet starts a program as the library does, and checks that it speaks the library's protocol.
func greet(ctx context.Context, program string) error {
	ctx, cancel := context.WithTimeout(ctx, greetTimeout)
	defer cancel()
	greeting := []byte{rpc.LibraryGreeting}
	process := exec.CommandContext(ctx, program, "pkcs11")
	process.Stdin, process.WaitDelay = bytes.NewReader(greeting), time.Second
	answer, err := process.Output()
	switch {
	case bytes.Equal(answer, greeting):
		return nil
	case err != nil:
		return fmt.Errorf("%s: %w", program, err)
	default:
		return fmt.Errorf("%s is not keyward, or is older than the library", program)
	}
}

// checkP11Kit finds the version of p11-kit's client. The library does not contain the version, but the names of the functions that it forwards.
func checkP11Kit(path string, content []byte, err error) finding {
	version := "0.24 or older; it forwards only some mechanisms (docs/hsms/pkcs11.md)"
	switch {
	case errors.Is(err, os.ErrNotExist):
		return finding{markBroken, "library", path + " is missing: p11-kit's client is not installed", "sudo apt-get install p11-kit-modules"}
	case err != nil:
		return finding{markBroken, "library", err.Error(), ""}
	case bytes.Contains(content, []byte("C_EncapsulateKey")): // PKCS #11 3.2
		version = "0.26 or newer"
	case bytes.Contains(content, []byte("C_LoginUser")): // PKCS #11 3.0
		version = "0.25"
	}
	return finding{markWell, "library", path + ", p11-kit " + version, ""}
}

// checkVariable checks that p11-kit's client starts this command. Without the variable, programs see no token and no error.
func checkVariable(env cli.Env) finding {
	value := env.Getenv(installation.ServerVariable)
	next := "export " + installation.ServerVariable + "='|keyward pkcs11'"
	if self, err := os.Executable(); err == nil {
		next = terminal.Command("export", installation.ServerVariable+"=|"+self+" pkcs11")
	}
	if data := env.Getenv(cli.DataVariable); data != "" && !setup.HasMoved(data) {
		next = servicedir.LoadCommand("source", data+"/env")
	}
	command, starts := strings.CutPrefix(value, "|")
	program, arguments, _ := strings.Cut(command, " ")
	if quote := command[:min(1, len(command))]; quote == "'" || quote == `"` {
		program, arguments, _ = strings.Cut(command[1:], quote)
	}
	_, missing := exec.LookPath(program)
	switch {
	case value == "":
		return finding{markBroken, "variable", installation.ServerVariable + " is not set, so applications silently fail to find the token", next}
	case !starts || !slices.Contains(installation.ExpandPKCS11(strings.Fields(arguments)), "pkcs11"):
		return finding{markBroken, "variable", installation.ServerVariable + "=" + value + " does not start keyward pkcs11", next}
	case missing != nil:
		return finding{markBroken, "variable", fmt.Sprintf("%s cannot be started: %v", program, missing), next}
	}
	return finding{markWell, "variable", installation.ServerVariable + "=" + value, ""}
}

// checkClusters connects to each configured cluster, and logs in with CLOUDHSM_PIN.
func (c *pkcs11Check) checkClusters(ctx context.Context, env cli.Env) (found []finding) {
	configured, err := c.clusters(env)
	if err != nil {
		found = append(found, finding{markBroken, "clusters", err.Error(), cli.HintFor(err, nil)})
	}
	for _, t := range configured {
		found = append(found, c.checkCluster(ctx, env, t)...)
		found = append(found, c.checkExpiry("mTLS", clusters.ClientEnding(t.ClientFiles))...)
	}
	return found
}

// checkExpiry reports the certificates whose warning period has begun.
func (c *pkcs11Check) checkExpiry(part string, endings []diagnosis.Ending) (found []finding) {
	mark := markWarning
	if c.FailOnExpiry {
		mark = markBroken
	}

	for _, e := range endings {
		if e = e.At(time.Now(), 0); e.State != diagnosis.StateWell {
			found = append(found, finding{mark, part, e.Sentence(), e.Advice})
		}
	}
	return found
}

func (c *pkcs11Check) checkCluster(ctx context.Context, env cli.Env, t *clusters.Target) []finding {
	hsms, err := connectStarted(ctx, t, time.Now().Add(clusters.StartTimeout))
	if err != nil {
		return []finding{{markBroken, "cluster", t.ClusterID + ": " + cloudhsmcli.Explain(err, false), ""}}
	}
	defer func() { _ = hsms.Close() }() // always returns nil
	login := checkLogin(ctx, env, hsms)
	found := []finding{checkHSMs(ctx, t, hsms), login}
	if login.mark == markWell {
		found = append(found, checkKeys(ctx, hsms)...)
	}

	unpinned := diagnosis.CertificateEnding("cluster-certificate", "The unpinned certificate of "+t.ClusterID, hsms.UnpinnedChain()...)
	found = append(found, c.checkExpiry("pinning", unpinned)...)
	return append(found, checkMode(ctx, hsms)...)
}

// checkHSMs counts the HSMs that have the keys. Programs begin to use only keys that two HSMs have.
func checkHSMs(ctx context.Context, t *clusters.Target, hsms *hsmclient.Cluster) finding {
	info, err := hsms.Info(ctx)
	if err != nil {
		return finding{markBroken, "cluster", t.ClusterID + ": " + cloudhsmcli.Explain(err, false), ""}
	}
	text := fmt.Sprintf("%s, token %s, %d HSMs", t.ClusterID, t.TokenLabel(), len(info[0].Members))
	if len(info[0].Members) < 2 && !t.DisableKeyAvailabilityCheck {
		allow := terminal.Command("keyward", "cloudhsm-cli", "configure", "--cluster-id", t.ClusterID, "--disable-key-availability-check")
		return finding{markBroken, "cluster", t.ClusterID + " has only one working HSM, " +
			"so applications cannot start using keys", "add an HSM, or: " + allow}
	}
	return finding{markWell, "cluster", text, ""}
}

// checkMode names what FIPS mode refuses. Programs encrypt with the public key themselves, and so notice it only when they need the data again.
func checkMode(ctx context.Context, hsms *hsmclient.Cluster) []finding {
	info, err := hsms.Info(ctx)
	switch {
	case err != nil:
		return []finding{{markUnknown, "mode", "not checked: " + cloudhsmcli.Explain(err, false), ""}}
	case !info[0].IsFIPS():
		return nil
	}
	const text = "FIPS, so RSA decryption with PKCS #1 v1.5 is disabled: systemd-cryptenroll disks cannot be " +
		"unlocked (docs/hsms/pkcs11.md#fips-mode)"
	return []finding{{markUnknown, "mode", text, ""}}
}

func checkLogin(ctx context.Context, env cli.Env, hsms *hsmclient.Cluster) finding {
	user, password, err := cloudhsmcli.ReadPin(env.Getenv)
	defer password.Wipe()
	switch {
	case err != nil:
		return finding{markBroken, "login", err.Error(), ""}
	case user == "":
		return finding{markUnknown, "login", "not tested", "CLOUDHSM_PIN=USER:PASSWORD keyward pkcs11 check"}
	}
	if _, err := hsms.Login(ctx, hsmclient.Credentials{User: user, Role: hsmproto.RoleCryptoUser, Password: password}); err != nil {
		return finding{markBroken, "login", user + ": " + cloudhsmcli.Explain(err, true), ""}
	}
	return finding{markWell, "login", user, ""}
}

// checkKeys warns of each extractable private key that the user owns or may use.
func checkKeys(ctx context.Context, hsms *hsmclient.Cluster) (found []finding) {
	request := hsmproto.FindKeysRequest{Class: new(hsmproto.ClassPrivate), Attributes: map[string]bool{"extractable": true, "token": true}}
	for {
		page, err := hsms.FindKeys(ctx, request)
		if err != nil {
			return append(found, finding{markUnknown, "keys", "not checked: " + cloudhsmcli.Explain(err, false), ""})
		}
		for _, k := range page.Keys {
			text := fmt.Sprintf("the private key %q (0x%016x) of %s is extractable", k.Label, k.Reference, k.Owner)
			found = append(found, finding{markWarning, "keys", text, ""})
		}
		request.Offset += len(page.Keys)
		if len(page.Keys) == 0 || request.Offset >= page.Total {
			break
		}
	}
	if len(found) == 0 {
		return []finding{{markWell, "keys", "this user has no extractable private key", ""}}
	}
	found[len(found)-1].next = "anyone with the owner's password can export these keys; replace them " +
		"(docs/hsms/pkcs11.md#extractable-keys)"
	return found
}
