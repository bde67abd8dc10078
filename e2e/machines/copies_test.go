//go:build long

package machines

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"keyward/internal/diagnosis"
)

// awaitCopy waits until a line of `admin cluster-copies` matches.
func (s *site) awaitCopy(pattern string) {
	s.Helper()
	s.Await("a copy like "+pattern, func() bool {
		return regexp.MustCompile(pattern).MatchString(s.Shell("keyward admin cluster-copies || true"))
	})
}

// postgres runs a script with PostgreSQL's programs. $DB is the site's database.
func (s *site) postgres(script string) {
	s.Helper()
	s.Shell(fmt.Sprintf("PATH=/usr/lib/postgresql/15/bin:$PATH DB='%s'\n%s", s.Database, script))
}

// forget returns the command that forgets a machine.
func forget(n *node) string {
	return `keyward admin remove-hsm-host "$(cat '` + n.Directory + `/host')"`
}

// Commands for a crypto user and her keys.
const (
	createAlice = "keyward cloudhsm-cli user create --username alice --role crypto-user --password a-good-password\n"
	alice       = "CLOUDHSM_ROLE=crypto-user CLOUDHSM_PIN=alice:a-good-password keyward cloudhsm-cli key "
	createPair  = alice + "generate-asymmetric-pair ec --curve secp256r1 --public-label later-public --private-label later-private\n"
)

// TestDatabaseIsRestored restores a dump that knows none of the HSMs' incarnations, because each machine was rebooted since.
func TestDatabaseIsRestored(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.postgres(`pg_dump --clean "$DB" > dump`)
	for range s.Nodes {
		rebooted := s.Nodes[0]
		s.Nodes = append(s.Nodes[1:], rebooted)
		rebooted.Kill()
		s.AwaitActive(2)
		rebooted.Up()
		s.AwaitActive(3)
	}
	s.Shell(createAlice + createPair)
	for _, n := range s.Nodes {
		n.Kill()
	}
	s.postgres(`psql --quiet --set ON_ERROR_STOP=1 "$DB" < dump`)
	for _, n := range s.Nodes {
		n.Launch()
	}
	for _, n := range s.Nodes {
		s.Must(n.Ready())
	}
	s.AwaitUse("after the restore")
	s.AwaitActive(3)
	if list := s.Shell(alice + "list"); !strings.Contains(list, "later-private") {
		t.Errorf("a key pair that is newer than the dump is lost:\n%s", list)
	}
}

// TestSurvivorsDie continues with the disk of a fenced HSM. One of the lost disks returns later, with keys that no other copy has.
func TestSurvivorsDie(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	a, b, c := s.Nodes[0], s.Nodes[1], s.Nodes[2]
	s.Shell(createAlice)
	c.Kill()
	s.AwaitActive(2)
	var late string
	s.Await("a key without the third HSM", func() bool { late, _ = s.Create(a.KMS()); return late != "" })
	s.Shell(createPair)
	a.Kill()
	b.Kill()
	s.postgres(`psql "$DB" -c "UPDATE cluster SET body = (body::jsonb - 'backup')::text;
		DELETE FROM backup WHERE id IN (SELECT id FROM cluster_copy WHERE kind = 'checkpoint')"`) // as if they had died before the first one
	c.AcceptRecords()
	c.Up()
	s.Nodes = []*node{c}
	s.AwaitMachines(1)
	refusal := s.Shell(forget(a) + "\nfails " + forget(b) + " 2>&1")
	if !strings.Contains(refusal, "directory of a former HSM") || !strings.Contains(refusal, late) || strings.Contains(refusal, s.Key) {
		t.Errorf("%s is lost and %s is not, but the refusal is: %s", late, s.Key, refusal)
	}
	if said := s.Shell(forget(b) + " --accept-loss 2>&1"); !strings.Contains(said, "--hsm-zone b") {
		t.Errorf("the zone b has no machine, but the command says: %s", said)
	}
	s.AwaitUse("from the disk of a fenced HSM")

	b.Up()
	s.AwaitActive(2)
	var newer string
	s.Await("a key in the new cluster", func() bool { newer, _ = s.Create(c.KMS()); return newer != "" })
	s.awaitCopy(` fork `)
	s.Shell("keyward admin restore-keys --cluster " + *s.Cluster().ClusterId)
	s.Await("the lost key and the newer one to work", func() bool { return s.Use(c.KMS(), late) == nil && s.Use(c.KMS(), newer) == nil })
	s.followFork()
}

// followFork checks that the doctor names alice's lost pair, and that its command brings the pair back and ends the finding.
func (s *site) followFork() {
	examine := func() (k diagnosis.KeyStore, fork int) {
		var report diagnosis.Report
		s.Must(json.Unmarshal([]byte(s.Shell("keyward doctor --json || true")), &report))
		k = report.KeyStores[0]
		return k, slices.IndexFunc(k.Findings, func(f diagnosis.Finding) bool { return f.Id == "fork" })
	}
	k, fork := examine()
	step := slices.IndexFunc(k.Repair, func(s diagnosis.Step) bool { return strings.Contains(s.Command, " --backup ") })
	if fork < 0 || step < 0 || !strings.Contains(k.Findings[fork].Sentence, "later-private") {
		s.Fatalf("the doctor finds %+v, and advises %+v", k.Findings, k.Repair)
	}
	_, err := s.Nodes[0].Paste(s.Dir, strings.TrimSpace(s.Shell("cat payments/admin-password")), "export HOME=$PWD", k.Repair[step].Command)
	s.Must(err)
	if k, fork = examine(); fork >= 0 || !strings.Contains(s.Shell(alice+"list"), "later-private") {
		s.Errorf("the pair is not restored, or the doctor still misses it: %+v", k.Findings)
	}
}
