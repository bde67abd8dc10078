//go:build long

package doctor

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"keyward/internal/diagnosis"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/acmetest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
)

// team is an account with a key store. Its files are in a directory that the operator's commands do not read.
type team struct{ account, region, store string }

// as returns the beginning of a script that runs with the team's own credentials.
func (m team) as() string {
	return fmt.Sprintf("mkdir -p %[1]s; source %[1]s.env; unset KEYWARD_DATA; cd %[1]s\n"+
		"export HOME=$PWD AWS_REGION=%[2]s AWS_DEFAULT_REGION=%[2]s\nstore=%[3]s\n", m.account, m.region, m.store)
}

func (p *patient) addTeam(account, region string) team {
	p.sh("keyward admin create-account --account " + account + " --env-file " + account + ".env")
	return team{account: account, region: region}
}

// hostWithTeam starts a parallel test on a single host with a second account.
func hostWithTeam(t *testing.T) (*patient, team) {
	t.Parallel()
	keywardtest.NeedTools(t)

	p := &patient{t: t, dir: t.TempDir()}
	p.Installation = keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	return p, p.addTeam("444455556666", "eu-west-1")
}

// survey returns the result of `keyward doctor --all`, which must exit with a status.
func (p *patient) survey(prelude string, status int) (s diagnosis.Survey) {
	p.t.Helper()
	out := p.sh(fmt.Sprintf("%s\nkeyward doctor --all --json && status=0 || status=$?; [ $status = %d ]", prelude, status))
	must.Do(p.t, json.Unmarshal([]byte(out), &s))
	return s
}

// faults cause an alert each.
var faults = map[string]string{
	"KeyStoreDisconnected": `aws kms disconnect-custom-key-store --custom-key-store-id $store`,
	"KeyStoreFailed": `aws kms disconnect-custom-key-store --custom-key-store-id $store
		aws kms update-custom-key-store --custom-key-store-id $store --key-store-password incorrect
		aws kms connect-custom-key-store --custom-key-store-id $store`,
	"KeyStoreCutOff": `group=$(aws cloudhsmv2 describe-clusters --query 'Clusters[0].SecurityGroup' --output text)
		aws ec2 revoke-security-group-ingress --group-id $group --protocol tcp --port 2223-2225 --source-group $group`,
}

// An operator who has no credentials of any team starts at an alert of a real Prometheus, and runs only
// the commands that the runbook and the doctor print.
func TestAlertLeadsToAnotherAccount(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)

	for name, isNode := range map[string]bool{"host": false, "nodes": true} {
		t.Run(name, func(t *testing.T) {
			p := &patient{t: t, dir: t.TempDir(), isNode: isNode}
			if isNode {
				p.Installation = keywardtest.Nodes(t, postgrestest.Database(t, ""), 2, keywardtest.Options{Machines: t.TempDir()})[0]
				p.Await("two hosts", func() bool { return strings.Count(p.sh("keyward admin hsm-hosts"), " ready ") == 2 })
			} else {
				p.Installation = keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
			}

			teams := []team{p.addTeam("444455556666", "eu-west-1"), p.addTeam("777788889999", "us-east-1")}
			for n, m := range teams {
				created := p.sh(m.as() + "keyward admin create-key-store Payments --to hsms")
				teams[n].store = regexp.MustCompile(`cks-\w+`).FindString(created)
			}
			if all := p.survey("", 0).Scopes; len(all) != 3 {
				t.Fatalf("want three scopes: %+v", all)
			}

			alerts := startPrometheus(t, p.Installation)
			for name, fault := range faults {
				n := rand.N(len(teams))
				t.Logf("%s in account %s", name, teams[n].account)
				p.sh(teams[n].as() + fault)

				var fired *alert
				p.Await(name, func() bool {
					fired = alerts(name)
					return fired != nil
				})
				p.wantScope(fired, teams[n])
				p.wantHidden(teams[n], teams[1-n])

				p.followRunbook(fired.Annotations["runbook"], teams[n])
				p.Await("the end of "+name, func() bool { return alerts(name) == nil })
				p.survey("", 0)
			}
			p.sh(teams[0].as() + `[ "$(aws iam list-access-keys --query 'length(AccessKeyMetadata)')" = 1 ]`)
		})
	}
}

// wantScope checks that the alert, the log and the doctor's other modes name the account and Region.
func (p *patient) wantScope(fired *alert, broken team) {
	scope := fired.Annotations["scope"]
	if fired.Labels["key_store"] != broken.store || !strings.Contains(scope, broken.account) || !strings.Contains(scope, broken.region) {
		p.t.Errorf("the alert does not lead to %v: %v", broken, fired)
	}

	logged := fmt.Sprintf("keyStore=%s account=%s region=%s", broken.store, broken.account, broken.region)
	if !p.isNode && !strings.Contains(p.Log(), logged) { // either node may have connected the key store
		p.t.Errorf("the log lacks %s", logged)
	}

	p.sh(fmt.Sprintf(`store=%s account=%s region=%s
		fails 1 keyward doctor --json >report.json
		jq -e --arg store $store '[.otherScopes[].unusableKeyStores[]?.id] == [$store]' report.json
		keyward doctor --region $AWS_REGION
		fails 1 keyward doctor --key-store $store --json >report.json
		jq -e --arg scope "$account $region" '.account + " " + .region == $scope' report.json`,
		broken.store, broken.account, broken.region))
}

// wantHidden checks that another team's administrator sees nothing of an outage.
func (p *patient) wantHidden(broken, other team) {
	if all := p.survey(other.as(), 0).Scopes; len(all) != 1 || all[0].Account != other.account {
		p.t.Errorf("the other team sees %+v", all)
	}

	p.sh(other.as() + fmt.Sprintf(`keyward doctor --json >seen
		fails 4 keyward doctor --key-store %[1]s --json >>seen
		fails 1 grep %[2]s seen
		fails 4 keyward doctor --account %[2]s`, broken.store, broken.account))
}

// followRunbook runs the doctor as an entry of the manual says, and then the repair that it prints.
func (p *patient) followRunbook(link string, broken team) {
	path, anchor, _ := strings.Cut(link, "#")
	page := string(must.Value(os.ReadFile(filepath.Join("../..", path)))(p.t))
	entry := regexp.MustCompile(`(?is)\n### ` + anchor + `\n(.*?)\n#`).FindString(page)

	report := p.sh("fails 1 " + regexp.MustCompile("keyward doctor[^`]*").FindString(entry))
	printed := func(pattern string) string {
		command := regexp.MustCompile(`(?m)^ +` + pattern + `$`).FindString(report)
		if command == "" {
			p.t.Fatalf("the report lacks %s:\n%s", pattern, report)
		}
		return command
	}

	// Only the team knows the password of its HSM admin.
	fix := fmt.Sprintf("(echo y; cat %s/hsms/admin-password; echo; echo y) | HOME=$PWD %s",
		broken.account, printed("keyward doctor .*--fix"))
	p.sh(printed(`eval .*`) + "\n" + fix)
}

type alert struct{ Labels, Annotations map[string]string }

// startPrometheus evaluates docs/alerts.yml. It returns a function that finds a pending or firing alert.
func startPrometheus(t *testing.T, i *keywardtest.Installation) func(name string) *alert {
	if _, err := exec.LookPath("prometheus"); err != nil {
		t.Skip("prometheus is not installed; make long-tests installs it")
	}

	dir, address := t.TempDir(), acmetest.FreeAddress(t)

	// The manual's configuration, without TLS, and with target labels that keyward also has.
	config := keywardtest.Blocks(t, "../../docs/operations/monitoring.md", "nodes", "yaml")[0].Text
	config = regexp.MustCompile(`(?m)^ *(scheme|tls_config|static_configs):.*\n?`).ReplaceAllString(config, "")
	config = strings.Replace(config, "alerts.yml", must.Get(filepath.Abs("../../docs/alerts.yml")), 1)
	config += fmt.Sprintf("    static_configs: [{targets: ['%s'], labels: {account: ops, region: dc-2, state: live}}]\n"+
		"global: {scrape_interval: 1s, evaluation_interval: 1s}\n", strings.TrimPrefix(i.Endpoint, "http://"))
	must.Do(t, os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(config), 0o600))

	prometheus := exec.CommandContext(t.Context(), "prometheus",
		"--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.listen-address="+address)
	prometheus.Dir = dir
	prometheus.Stderr = logs.Capture(t, "Prometheus")
	must.Do(t, prometheus.Start())
	t.Cleanup(func() { _ = prometheus.Wait() }) // fails for killed processes

	return func(name string) *alert {
		response, err := http.Get("http://" + address + "/api/v1/alerts")
		if err != nil {
			return nil // it is starting
		}
		defer func() { _ = response.Body.Close() }()

		var body struct{ Data struct{ Alerts []alert } }
		_ = json.NewDecoder(response.Body).Decode(&body) // while it starts, the body is plain text
		if n := slices.IndexFunc(body.Data.Alerts, func(a alert) bool { return a.Labels["alertname"] == name }); n >= 0 {
			return &body.Data.Alerts[n]
		}
		return nil
	}
}

// The caller of a shared key is in the management account, but the alerts go to the key's.
func TestAlertsOfKeysNameTheirAccount(t *testing.T) {
	p, m := hostWithTeam(t)
	alerts := startPrometheus(t, p.Installation)

	key := strings.TrimSpace(p.sh(m.as() + `aws kms create-key --query KeyMetadata.Arn --output text --policy '{"Statement":
		{"Effect": "Allow", "Principal": {"AWS": ["444455556666", "111122223333"]}, "Action": "kms:*", "Resource": "*"}}'`))
	p.sh(m.as() + "aws kms schedule-key-deletion --key-id " + key)

	for _, name := range []string{"KeyDeletionScheduled", "UnusableKeyRequested"} {
		p.Await(name, func() bool { return alerts(name) != nil })
		if fired := alerts(name); fired.Labels["account"] != m.account || !strings.Contains(fired.Annotations["scope"], m.account) {
			t.Errorf("%s does not name account %s: %v", name, m.account, fired)
		}

		// A single failure must cause the second alert.
		p.sh("fails aws kms encrypt --plaintext eA== --region " + m.region + " --key-id " + key)
	}
	keywardtest.WantTexts(t, p.sh("keyward doctor --all || true"), filepath.Base(key))
}

// The restore leaves the team without any key, and only the operator may trace its ciphertext.
func TestOperatorFindsStrandedKeyOfTeam(t *testing.T) {
	onHostAndNodes(t, func(t *testing.T, p *patient) {
		m := p.addTeam("444455556666", "eu-west-1")
		goBack := p.mark()

		p.sh(m.as() + `key=$(aws kms create-key --multi-region --query KeyMetadata.KeyId --output text)
			aws kms generate-data-key --key-id $key --key-spec AES_256 --query CiphertextBlob --output text |
				base64 -d >ciphertext`)
		p.backUp()
		goBack()
		p.backUp()

		decrypt := m.as() + "aws kms decrypt --ciphertext-blob fileb://ciphertext --endpoint-url " + p.Endpoint
		p.sh(decrypt + " || touch failed; [ -e failed ]")

		all := p.survey("", 3).Scopes
		clients := all[len(all)-1].Clients
		if clients == nil || len(clients.Findings) != 1 || clients.Findings[0].Id != "calls-missing-key" {
			t.Fatalf("want only the finding calls-missing-key: %+v", all)
		}

		session := regexp.MustCompile(`(?m)^ +eval .*$`).FindString(p.sh("fails 3 keyward doctor --all"))
		for _, step := range clients.Repair {
			if !step.NeedsSeal {
				step.Command = session + "\n" + step.Command
			}
			p.sh(step.Command)
		}
		p.sh(decrypt)
	})
}

// A survey that could not cover every account is never healthy.
func TestIncompleteSurveyIsUnknown(t *testing.T) {
	p, m := hostWithTeam(t)
	p.sh(m.as() + "aws kms create-key")
	p.survey("", 0)

	for n, action := range []string{"keyward:ListScopes", "keyward:OpenAccountSession"} {
		_, variables := user(t, p.Installation, fmt.Sprint("operator", n), fmt.Sprintf(`{"Statement": [
			{"Effect": "Allow", "Action": "*", "Resource": "*"},
			{"Effect": "Deny", "Action": %q, "Resource": "*"}]}`, action))

		prelude := "export " + strings.Join(variables, " ")
		p.survey(prelude, 4)
		p.sh(prelude + "; keyward doctor")
	}
}

// Without --fix, the operator can test only the keys that a team has shared.
func TestOperatorTestsSharedKey(t *testing.T) {
	p, m := hostWithTeam(t)

	createKey := func(accounts string) string {
		policy := `{"Statement": {"Effect": "Allow", "Principal": {"AWS": [` + accounts + `]}, "Action": "kms:*", "Resource": "*"}}`
		return p.sh(m.as() + "aws kms create-key --query KeyMetadata.Arn --output text --policy '" + policy + "'")
	}
	p.sh("keyward doctor --key " + createKey(`"444455556666", "111122223333"`))
	p.sh("fails 4 keyward doctor --key " + createKey(`"444455556666"`))
	p.survey("", 0)
}

// The operator's own HSM password must not lock the admin of the team that an ID leads to.
func TestLoginStaysInItsAccount(t *testing.T) {
	p, m := hostWithTeam(t)
	created := p.sh(m.as() + "keyward admin create-key-store Payments --to hsms")
	m.store = regexp.MustCompile(`cks-\w+`).FindString(created)

	for range hsmproto.MaxWrongPasswords {
		p.sh("CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:operators-own keyward doctor --key-store " + m.store)
	}
	p.survey("", 0)
}

func TestFailuresElsewhereSetTheExitStatus(t *testing.T) {
	p, m := hostWithTeam(t)

	// A request that is rightly rejected is no failure.
	p.sh(m.as() + `aws kms create-key --query KeyMetadata.KeyId --output text >key
		fails aws kms decrypt --ciphertext-blob fileb://key`)
	p.sh(`keyward doctor --json | jq -e '[.otherScopes[].status] == ["well"]'`)

	p.sh(m.as() + `aws kms disable-key --key-id $(cat key)
		fails aws kms encrypt --key-id $(cat key) --plaintext fileb://key`)
	t.Log(p.sh(`fails 1 keyward doctor`))
	p.sh(`fails 1 keyward doctor --watch
		keyward doctor --region $AWS_REGION
		keyward doctor --account $(aws sts get-caller-identity --query Account --output text)`)
}
