//go:build long

package patroni

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/shell"
	"keyward/internal/keywardtest/wait"
)

// sites is an installation with a key store on db1 and db2, and db3 as its second site. The machines run the package's service.
type sites struct {
	t              *testing.T
	machines       []*machine
	dir            string // the operator's home directory, which belongs to no site
	exports        string // the operator's access key, as commands of a shell
	config         aws.Config
	store, cluster string
}

// installDatabase creates the primary, with the certificate in /etc/keyward.
const installDatabase = `
pg_dropcluster 15 main 2>/dev/null || true
pg_createcluster 15 main -o 'listen_addresses=*' -o ssl=on \
	-o ssl_cert_file=/etc/keyward/db.crt -o ssl_key_file=/etc/postgresql/db.key -- --encoding UTF8 --no-sync
install -m 0600 -o postgres /etc/keyward/tls.key /etc/postgresql/db.key
echo 'hostssl keyward keyward all scram-sha-256' >>/etc/postgresql/15/main/pg_hba.conf
systemctl enable postgresql
systemctl start postgresql@15-main
sudo -iu postgres psql -c "CREATE USER keyward PASSWORD 'secret'" -c 'CREATE DATABASE keyward OWNER keyward'`

// setUpSites starts the first site, and installs the programs in the second.
func setUpSites(t *testing.T) *sites {
	binary := keywardtest.Binary(t)
	s := &sites{t: t, machines: bootMachines(t), dir: t.TempDir()}
	db1, db2 := s.machines[0], s.machines[1]
	for _, m := range s.machines {
		run(t, "cp", binary, m.path("/usr/bin/keyward"))
		for _, unit := range must.Value(filepath.Glob("../../tools/release/files/keyward-node*"))(t) {
			run(t, "cp", unit, m.path("/etc/systemd/system"))
		}
		m.run("adduser --system --group --quiet --no-create-home keyward; install -d /etc/keyward; systemctl daemon-reload")
	}
	// One certificate serves for the database and the API.
	run(t, "env", "--chdir", s.dir, "bash", "-c", shell.Prelude+commands(t, "certificate"))
	certificate, key := filepath.Join(s.dir, "db.crt"), filepath.Join(s.dir, "db.key")
	run(t, "cp", certificate, key, db1.path("/etc/keyward"))
	db1.run(`cd /etc/keyward; cp db.crt tls.crt; mv db.key tls.key; head -c 32 /dev/urandom >seal.key
		chgrp keyward *.key; chmod 0640 *.key; chmod 0644 *.crt`)
	db1.run(installDatabase)
	db1.configureNode("10.0.2.1,10.0.2.3")
	s.copyConfiguration(db2, db1)
	db1.run("systemctl enable --now keyward-node")
	db2.run("systemctl enable --now keyward-node")

	db1.run(`. /etc/keyward/node; install -m 0600 /etc/keyward/seal.key .
		keyward admin recover --database "$KEYWARD_DATABASE" --seal-key seal.key >access`)
	s.exports = db1.run("cat access")
	variable := func(name string) string { return run(t, "bash", "-c", s.exports+"printf %s $"+name) }
	s.config = aws.Config{
		Region: variable("AWS_REGION"), HTTPClient: newClient(t, certificate, key),
		Credentials: credentials.NewStaticCredentialsProvider(variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY"), ""),
	}
	s.awaitOutput(db1, "keyward admin hsm-hosts", `(?s)ready.*ready`)
	s.store = regexp.MustCompile(`cks-\w+`).FindString(s.operate(db1, "keyward admin create-key-store Payments --hsms 2 --to payments"))
	s.cluster = *must.Value(s.kms(db1).DescribeCustomKeyStores(t.Context(), &kms.DescribeCustomKeyStoresInput{}))(t).CustomKeyStores[0].CloudHsmClusterId
	return s
}

// path returns the name of a machine's file outside the machine.
func (m *machine) path(file string) string { return "/proc/" + m.systemd + "/root" + file }

// configureNode lets the node run HSMs, and use the database servers at the addresses.
func (m *machine) configureNode(servers string) {
	check(m.t, os.WriteFile(m.path("/etc/keyward/node"), fmt.Appendf(nil, `KEYWARD_HSMS=/var/lib/keyward/hsms
KEYWARD_DATABASE='postgres://keyward:secret@%s/keyward?target_session_attrs=read-write&sslmode=verify-full&sslrootcert=/etc/keyward/db.crt'
`, servers), 0o600))
}

// copyConfiguration copies the settings of PostgreSQL and keyward. The second site's node names its own server first.
func (s *sites) copyConfiguration(to, from *machine) {
	run(s.t, "cp", "-a", from.path("/etc/keyward"), from.path("/etc/postgresql"), to.path("/etc"))
	if to == s.machines[2] {
		to.configureNode("10.0.2.3,10.0.2.1")
	}
}

func (m *machine) endpoint() string { return "https://" + m.address() + ":4766" }

// kms returns a client of a machine's node, with the SDK's retries.
func (s *sites) kms(m *machine) *kms.Client {
	return kms.NewFromConfig(s.config, func(o *kms.Options) { o.BaseEndpoint = new(m.endpoint()) })
}

// operate runs a script in the operator's shell, which calls a machine's node. It returns the output.
func (s *sites) operate(m *machine, script string) string {
	s.t.Helper()
	bash := exec.Command("bash", "-c", shell.Prelude+s.exports+"export AWS_ENDPOINT_URL="+m.endpoint()+
		" CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat payments/admin-password 2>/dev/null)\n"+script)
	bash.Dir = s.dir
	bash.Env = []string{"PATH=" + filepath.Dir(keywardtest.Binary(s.t)) + ":/usr/bin:/bin", "HOME=" + s.dir, "AWS_CA_BUNDLE=" + filepath.Join(s.dir, "db.crt")}
	return output(s.t, bash)
}

// awaitHSMs waits until both HSMs are active.
func (s *sites) awaitHSMs(m *machine) {
	s.t.Helper()
	client := cloudhsmv2.NewFromConfig(s.config, func(o *cloudhsmv2.Options) { o.BaseEndpoint = new(m.endpoint()) })
	wait.Success(s.t, patience, "active HSMs", func() error {
		out, err := client.DescribeClusters(s.t.Context(), &cloudhsmv2.DescribeClustersInput{})
		if err != nil {
			return err
		}
		for _, h := range out.Clusters[0].Hsms {
			if h.State != types.HsmStateActive {
				return fmt.Errorf("%s is %s: %s", *h.HsmId, h.State, aws.ToString(h.StateMessage))
			}
		}
		return nil
	})
}
