//go:build long

package install

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/shell"
)

// application is a client with its own IAM user. Its endpoint, CA and credentials never change.
type application struct {
	t       *testing.T
	network string
	dir     string
}

// newApplication encrypts with a key in the standard key store, and with one in HSMs.
func newApplication(h host, network machines, ca string) application {
	h.t.Helper()
	h.sh(asAlice + "export AWS_CA_BUNDLE=" + ca + "; mkdir application; cd application; cp " + ca + " ca.crt\n" +
		strings.TrimSpace(commands(h.t, "access/iam.md", "application")) + ` >key
		FILE=hsm.bin` + encrypt + `
		aws kms create-grant --key-id $KEY --operations Decrypt --grantee-principal arn:aws:iam::111122223333:user/payroll`)

	a := application{h.t, network.client, h.t.TempDir()}
	run(h.t, exec.Command("cp", "--recursive", h.files+"/root/application/.", a.dir))
	a.resolveTo(serverAddress)
	run(h.t, a.command(`aws kms encrypt --key-id alias/payroll --plaintext fileb://<(printf secret) \
		--query CiphertextBlob --output text | base64 -d >standard.bin`))
	return a
}

// resolveTo stands in for a change in DNS.
func (a application) resolveTo(address string) {
	a.t.Helper()
	if err := os.WriteFile(filepath.Join(a.dir, "hosts"), []byte(address+" kms.example.com\n"), 0o600); err != nil {
		a.t.Fatal(err)
	}
}

func (a application) command(script string) *exec.Cmd {
	// decrypts makes one attempt, whereas the AWS CLI would retry.
	const prelude = newShell + `cd "$0"; mount --bind hosts /etc/hosts; set -a
		read -r AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY <key
		AWS_ENDPOINT_URL=https://kms.example.com:4766 AWS_CA_BUNDLE=$PWD/ca.crt AWS_DEFAULT_REGION=us-east-1
		decrypts() {
			[[ $(curl --silent --max-time 2 --cacert ca.crt --aws-sigv4 aws:amz:us-east-1:kms \
				--user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" --header 'X-Amz-Target: TrentService.Decrypt' \
				--header 'Content-Type: application/x-amz-json-1.1' \
				--data '{"CiphertextBlob": "'"$(base64 -w0 "$1")"'"}' $AWS_ENDPOINT_URL/) == *'"c2VjcmV0"'* ]]
		}
		`
	return exec.Command("ip", "netns", "exec", a.network,
		"unshare", "--mount", "bash", "-c", shell.Prelude+prelude+script, a.dir)
}

// decryptsAfter requires that the first ciphertexts decrypt.
func (a application) decryptsAfter(step string) {
	a.t.Helper()
	a.t.Log("decrypting after", step)
	keywardtest.WantTexts(a.t, run(a.t, a.command(decryptBoth)), "secretsecret")
}

// awaitService waits until the load balancer and the HSMs have noticed a lost or rebooted host.
func (a application) awaitService() {
	a.t.Helper()
	run(a.t, a.command(`timeout 120 bash -c 'until decrypts hsm.bin && decrypts hsm.bin; do sleep 0.2; done'`))
}

// watch decrypts a file several times per second. The returned function stops after the next success,
// and returns the total time between the successes that surround failures.
func (a application) watch(file string) func() time.Duration {
	a.t.Helper()
	probe := start(a.t, a.command("FILE="+file+`
		stop= failed= outage=0; trap stop=yes TERM
		decrypts $FILE; last=${EPOCHREALTIME/./}; echo watching
		until [[ $stop && ! $failed ]]; do
			sleep 0.1
			decrypts $FILE || { failed=yes; continue; }
			now=${EPOCHREALTIME/./}
			if [[ $failed ]]; then outage=$((outage + now - last)); fi
			failed= last=$now
		done
		echo ${outage}us >$FILE.outage`))
	probe.waitFor("watching")

	return func() time.Duration {
		probe.stop()
		text := must.Get(os.ReadFile(fmt.Sprintf("%s/%s.outage", a.dir, file)))
		return must.Get(time.ParseDuration(strings.TrimSpace(string(text)))).Round(100 * time.Millisecond)
	}
}
