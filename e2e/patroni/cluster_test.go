//go:build long

package patroni

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/shell"
	"keyward/internal/keywardtest/wait"
)

const page = "../../docs/high-availability/database-failover.md"

// commands returns a part of the page.
func commands(t *testing.T, name string) string {
	return keywardtest.Script(keywardtest.Blocks(t, page, name, "sh"))
}

// The roles in Patroni's REST API.
const (
	primary = "leader"
	standby = "sync_standby"
	replica = "replica"
)

// cluster is PostgreSQL under Patroni.
type cluster struct {
	t        *testing.T
	machines []*machine
	url      string       // of keyward's database
	api      *http.Client // for Patroni
}

// setUpCluster follows the page.
func setUpCluster(t *testing.T) *cluster {
	c, dir := &cluster{t: t, machines: bootMachines(t)}, t.TempDir()
	run(t, "env", "--chdir", dir, "bash", "-c", shell.Prelude+commands(t, "certificate"))
	certificate, key := filepath.Join(dir, "db.crt"), filepath.Join(dir, "db.key")
	c.api = newClient(t, certificate, key)
	for _, m := range c.machines {
		run(t, "cp", certificate, key, "/proc/"+m.systemd+"/root/root/")
		m.run("systemctl start etcd postgresql") // as the installation of the packages does
		m.run(strings.Replace(commands(t, "machine"), "name=db1 address=10.0.2.1", fmt.Sprintf("name=%s address=%s", m.name(), m.address()), 1))
	}
	leader := c.awaitRoles(primary, standby, replica)[primary]
	list := leader.run(commands(t, "list"))
	if !strings.Contains(list, "Leader") || !strings.Contains(list, "Sync Standby") {
		t.Errorf("patronictl lists\n%s", list)
	}
	leader.run(commands(t, "database"))
	password, _, _ := strings.Cut(keywardtest.Blocks(t, page, "database", "sh")[0].Typed, "\n")
	c.url = strings.NewReplacer("PASSWORD", password, "/etc/keyward/db.crt", certificate, "\n", "").Replace(keywardtest.Blocks(t, page, "url", "text")[0].Text)
	return c
}

func newClient(t *testing.T, certificate, key string) *http.Client {
	pair, err := tls.LoadX509KeyPair(certificate, key)
	check(t, err)
	roots := x509.NewCertPool()
	roots.AddCert(pair.Leaf)
	config := &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}}
	return &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
}

// awaitRoles waits until machines that are switched on have the roles, and follow the same primary. It returns them by role.
func (c *cluster) awaitRoles(roles ...string) (found map[string]*machine) {
	c.t.Helper()
	wait.Within(c.t, patience, fmt.Sprint("the roles ", roles), func() bool {
		found = c.roles()
		return !slices.ContainsFunc(roles, func(role string) bool { return found[role] == nil })
	})
	return found
}

func (c *cluster) roles() map[string]*machine {
	on := slices.DeleteFunc(slices.Clone(c.machines), func(m *machine) bool { return m.script == nil })
	response, err := c.api.Get("https://" + on[0].address() + ":8008/cluster")
	if err != nil {
		return nil
	}
	defer func() { _ = response.Body.Close() }() // only read
	var status struct {
		Members []struct {
			Name, Role, State string
			Timeline          int
		}
	}
	if json.NewDecoder(response.Body).Decode(&status) != nil {
		return nil
	}
	found, newest := make(map[string]*machine), 0
	for _, member := range status.Members {
		newest = max(newest, member.Timeline)
	}
	for _, member := range status.Members {
		at := slices.IndexFunc(on, func(m *machine) bool { return m.name() == member.Name })
		if at >= 0 && member.State == "running" && member.Timeline == newest {
			found[member.Role] = on[at]
		}
	}
	return found
}

// switchOver types the page's command until Patroni accepts it. It refuses while a standby does not answer in time.
func (c *cluster) switchOver(leader *machine) {
	wait.Within(c.t, patience, "the switchover", func() bool {
		said, _ := leader.command(commands(c.t, "switchover")).CombinedOutput() // the text has the result
		c.t.Logf("%s", regexp.MustCompile(`(?m)^([+|]|Current).*\n`).ReplaceAll(said, nil))
		return strings.Contains(string(said), "Successfully switched over")
	})
}
