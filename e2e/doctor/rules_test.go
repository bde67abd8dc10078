//go:build long

package doctor

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"keyward/internal/command/drill"
	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/must"
)

// TestRules follows the doctor in clusters that require more than a password.
func TestRules(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i := exampletest.StartBesideOlderStore(t, exampletest.DefaultHsmQuota)
	t.Run("approvals", func(t *testing.T) { approvals(t, i) })
	t.Run("approvals with --fix", func(t *testing.T) { fixWithApprovals(t, i) })
	t.Run("approvals in another CloudHSM CLI", func(t *testing.T) { fixInShell(t, i) })
	t.Run("client certificates", func(t *testing.T) { clientCertificates(t, i) })
}

// approvals unlocks kmsuser with the doctor's commands.
func approvals(t *testing.T, i *keywardtest.Installation) {
	start(t, i, "locked-with-quorum")
	k, _ := examine(t, i)
	step := k.Repair[0]
	if !strings.Contains(step.Cost, "2 HSM admins (eligible: drill_alice, drill_bob, drill_carol)") {
		t.Errorf("the step says: %s", step.Cost)
	}
	script := `approve() {
` + step.Approve + `
}
operate() {
  echo # uses the stored password
  until test -s user.token; do sleep 0.1; done
  for name in drill_alice drill_bob; do printf '%s\n' $name "` + drill.Dir(i.Data) + `/$name.key" | approve >&2; done
  echo
}
operate | { ` + step.Command + `
} > screen`
	shown, err := i.Paste(t.TempDir(), "", script)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(shown, "requester: admin") {
		t.Errorf("the approvers did not see what they signed: %s", shown)
	}
	end(t, i, "check", "locked-with-quorum")
	if out := exampleShell(t, i, t.TempDir(), "hsm_cli user list"); strings.Contains(out, "drill_") || !strings.Contains(out, "kmsuser") {
		t.Errorf("the users after the drill: %s", out)
	}
}

// fixWithApprovals presses Enter after each signature. The first one is not enough.
func fixWithApprovals(t *testing.T, i *keywardtest.Installation) {
	start(t, i, "locked-with-quorum")
	doctor := doctorCommand(t, i, "--fix")
	doctor.Dir = t.TempDir()

	approvers := []string{"drill_alice", "drill_bob"}
	shown, err := talk(t, i, doctor, func(shown string) (string, bool) {
		switch {
		case strings.HasSuffix(shown, doIt):
			return "y", true
		case strings.HasSuffix(shown, "signed copy: "):
			key := filepath.Join(drill.Dir(i.Data), approvers[0]+".key")
			i.Shell(doctor.Dir, "keyward key-store sign user.token", approvers[0]+"\n"+key+"\n")
			approvers = approvers[1:]
			return "", true
		default:
			return "", strings.HasSuffix(shown, "Password of admin: ")
		}
	})
	if err != nil || len(approvers) > 0 {
		t.Errorf("%v:\n%s", err, shown)
	}
	end(t, i, "check", "locked-with-quorum")
}

// fixInShell types the lines that `doctor --fix` prints into the shell that it opens. The first time, it quits without a change, so
// KMS must not get the new password.
func fixInShell(t *testing.T, i *keywardtest.Installation) {
	cli := filepath.Join(t.TempDir(), "cloudhsm-cli")
	must.Do(t, os.Symlink(i.Binary, cli))
	start(t, i, "locked-with-quorum")
	const prompt = "aws-cloudhsm > "
	shown, err := converse(t, i, map[string]string{doIt: "y", "quit\r\n" + prompt: "quit"}, "--fix", "--cloudhsm-cli", cli)
	if err == nil || !strings.Contains(shown, "the new password does not work") {
		t.Errorf("%v after a shell without changes:\n%s", err, shown)
	}

	k, _ := examine(t, i)
	doctor := doctorCommand(t, i, "--fix", "--cloudhsm-cli", cli)
	doctor.Dir = t.TempDir()
	printed := regexp.MustCompile(`(?m)^(login |quorum |user |quit)[^\r]*`)
	loggedIn := regexp.MustCompile(`admin@cluster-\w+ > `) // the prompt if several clusters are configured
	shown, err = talk(t, i, doctor, func(shown string) (string, bool) {
		shown = loggedIn.ReplaceAllString(shown, prompt)
		switch {
		case strings.HasSuffix(shown, doIt):
			return "y", true
		case strings.HasSuffix(shown, "Enter password:"):
			return administrator(t, i), true
		case !strings.HasSuffix(shown, "\n"+prompt):
			return "", false
		}
		line := printed.FindAllString(shown, -1)[strings.Count(shown, "\n"+prompt)-1]
		if strings.HasPrefix(line, "user") {
			for _, name := range []string{"drill_alice", "drill_bob"} {
				i.Shell(doctor.Dir, "{ "+k.Repair[0].Approve+"\n}", name+"\n"+filepath.Join(drill.Dir(i.Data), name+".key")+"\n")
			}
		}
		return line, true
	})
	if err != nil {
		t.Errorf("%v:\n%s", err, shown)
	}
	end(t, i, "check", "locked-with-quorum")
}

// clientCertificates lets a doctor without a client certificate find a trust anchor that ends soon, and replaces it with the doctor's commands.
func clientCertificates(t *testing.T, i *keywardtest.Installation) {
	dir := endingAnchor(t, i)

	start(t, i, "disconnected")
	if out, status := run(t, i, nil, "drill", "stop"); status != 0 || strings.Contains(out, "create-cluster") {
		t.Fatalf("with an anchor that ends soon, drill stop ends with status %d and says %q", status, out)
	}

	enforce(i, dir)

	_, examiner := user(t, i, "examiner", keywardtest.Blocks(t, page, "permissions", "json")[0].Text) // without keyward:ListHsmUsers
	if out, status := run(t, i, examiner, "doctor"); status != 4 || !strings.Contains(out, "--client-cert-hsm-tls-file") {
		t.Errorf("with the documented permissions, the doctor ends with status %d and says %s", status, out)
	}

	k, status := examine(t, i)
	if status != 3 || !slices.Equal(ids(k), []string{"expiring-anchor"}) || state(k, diagnosis.LinkUser) != diagnosis.StateWell || len(k.Repair) != 3 {
		t.Fatalf("status %d: %+v", status, k)
	}
	answer := func(step diagnosis.Step, answers ...string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, "answers"), []byte(strings.Join(answers, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := i.Paste(dir, "", "{ "+step.Command+"\n} < answers"); err != nil {
			t.Fatal(err)
		}
	}
	answer(k.Repair[0], "client30.crt", "client.key", administrator(t, i), "ca3000.crt")
	i.Shell(dir, "cat client3000.crt > client30.crt", "") // the second step
	answer(k.Repair[2], administrator(t, i))
	answer(k.Repair[2], administrator(t, i)) // the anchor is already gone
	if k, _ := examine(t, i); len(k.Findings) > 0 || k.Links[4].Source != "cloudhsm-cli user list" {
		t.Errorf("after the repair: %+v", k)
	}
}

// endingAnchor registers ca30.crt, which ends in 30 days. The directory that it returns also has ca3000.crt, and client certificates of both.
func endingAnchor(t *testing.T, i *keywardtest.Installation) string { return anchorOfAge(t, i, 335) }

// anchorOfAge is endingAnchor with CA certificates that were issued some days ago.
func anchorOfAge(t *testing.T, i *keywardtest.Installation, days int) string {
	dir := t.TempDir()
	exampleShell(t, i, dir, `set -e
export CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat "$KEYWARD_DATA/ExampleKeyStore/admin-password")
for days in 30 3000; do
  age=`+strconv.Itoa(days)+`
  LD_PRELOAD=$(echo /usr/lib/*/faketime/libfaketime.so.1) FAKETIME=-${age}d \
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ca$days -days $((age + days)) -keyout ca$days.key -out ca$days.crt
done
openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=client -keyout client.key -out client.csr
for days in 30 3000; do
  openssl x509 -req -in client.csr -CA ca$days.crt -CAkey ca$days.key -CAcreateserial -days $days -out client$days.crt
done
hsm_cli cluster mtls register-trust-anchor --path ca30.crt`)
	return dir
}

// enforce lets the HSMs require a client certificate.
func enforce(i *keywardtest.Installation, dir string) {
	exampleShell(i.T, i, dir, `CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat "$KEYWARD_DATA/ExampleKeyStore/admin-password") \
hsm_cli --client-cert-hsm-tls-file client30.crt --client-key-hsm-tls-file client.key cluster mtls set-enforcement --level cluster`)
}

// TestFixOfTrustAnchor lets `doctor --fix` ask for a client certificate and register the new anchor. The operator removes the old one.
func TestFixOfTrustAnchor(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i := exampletest.StartBesideOlderStore(t, exampletest.DefaultHsmQuota)
	dir := endingAnchor(t, i)
	enforce(i, dir)
	k, _ := examine(t, i)
	doctor := doctorCommand(t, i, "--fix")
	doctor.Dir = dir
	answers := map[string]string{
		doIt: "y", "Client certificate file: ": "client30.crt", "Client key file: ": "client.key",
		"Password of admin: ": "", "New trust anchor file: ": "ca3000.crt",
	}
	shown, _ := talk(t, i, doctor, func(shown string) (string, bool) {
		for question, answer := range answers {
			if strings.HasSuffix(shown, "\n"+question) {
				return answer, true
			}
		}
		switch {
		case strings.HasSuffix(shown, "when this is done, or type skip. "):
			i.Shell(dir, "cat client3000.crt > client30.crt", "")
		case strings.HasSuffix(shown, "then press Enter, or type skip. "):
			i.Shell(dir, "{ "+k.Repair[2].Command+"\n}", administrator(t, i)+"\n")
		default:
			return "", strings.HasSuffix(shown, "check again, or type skip. ")
		}
		return "", true
	})
	if k, _ := examine(t, i); len(k.Findings) > 0 || doctorFailed(shown) || strings.Count(shown, "cannot confirm") != 1 {
		t.Errorf("after the repair: %v\n%s", ids(k), shown)
	}
}
