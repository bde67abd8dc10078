//go:build long

package patroni

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

const sitePage = "../../docs/high-availability/disaster-recovery-site.md"

// siteCommands returns a part of sitePage, with the names of the test's machines.
func siteCommands(t *testing.T, name string) string {
	return strings.NewReplacer("kms1", "db1", "kms2", "db2", "kms3", "db3").Replace(keywardtest.Script(keywardtest.Blocks(t, sitePage, name, "sh")))
}

// TestSecondSite cuts the power of the first site under load, takes over, lets the first site return unattended, and goes back to it.
func TestSecondSite(t *testing.T) {
	for _, program := range []string{"/usr/lib/postgresql/15/bin/postgres", "systemd-nspawn"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is not installed; make long-tests installs it", program)
		}
	}
	if !keywardtest.InOwnNetwork(t) {
		return
	}
	s := setUpSites(t)
	db1, db2, db3 := s.machines[0], s.machines[1], s.machines[2]
	inHSMs := &kms.CreateKeyInput{Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: &s.store}
	saved := must.Value(s.newKey(t.Context(), db1, inHSMs))(t)
	s.follow(db1, "replication")
	s.copyConfiguration(db3, db1)
	s.createStandby(db3, db1)
	s.awaitOutput(db1, "keyward admin cluster-copies", `checkpoint .* 0 +latest`)

	acknowledged := s.startLoad(db2, saved.key)
	// The next checkpoint is two minutes away, so this key is only in the first site.
	unsaved, disabled := must.Value(s.newKey(t.Context(), db1, inHSMs))(t), must.Value(s.newKey(t.Context(), db1, &kms.CreateKeyInput{}))(t)
	must.Value(s.kms(db1).DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: &disabled.key}))(t)
	db1.powerOff()
	db2.powerOff()
	all := append(acknowledged(), saved)

	s.takeOver(db3, saved, unsaved)
	s.checkDecrypts(db3, all...)
	s.awaitDisabled(db3, disabled)

	// In the former primary, this key is still enabled.
	revoked := all[0]
	must.Value(s.kms(db3).DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: &revoked.key}))(t)
	all = append(all[1:], must.Value(s.newKey(t.Context(), db3, &kms.CreateKeyInput{}))(t))
	s.returnAlone(db1, db3, revoked)
	s.awaitDisabled(db1, revoked)

	s.goBack(unsaved)
	s.checkDecrypts(db1, append(all, unsaved)...)
	s.awaitDisabled(db1, revoked)
	wait.Success(t, patience, "a new key in the first site's HSMs", func() error {
		_, err := s.newKey(t.Context(), db1, inHSMs)
		return err
	})
	s.maintainStandby(db3, db1)
}

// takeOver types the commands of the takeover, and logs their number and the time until a key in the HSMs decrypts.
func (s *sites) takeOver(m *machine, saved, unsaved ciphertext) {
	began := time.Now()
	keywardtest.WantTexts(s.t, m.run(siteCommands(s.t, "replayed")), " 20") // a timestamp
	s.follow(m, "promote")
	s.t.Logf("the node was ready after %v", time.Since(began).Round(100*time.Millisecond))
	forget := strings.Split(strings.TrimSpace(siteCommands(s.t, "forget")), "\n")
	for _, command := range forget {
		switch {
		case strings.Contains(command, "# repeat until"):
			s.awaitOutput(m, command, `(?s)away.*away`)
		case strings.Contains(command, "# fails"):
			if said := s.operate(m, "fails "+command); !strings.Contains(said, unsaved.key) || strings.Contains(said, saved.key) {
				s.t.Errorf("%s is lost and %s is not, but the refusal is: %s", unsaved.key, saved.key, said)
			}
		default:
			s.operate(m, command)
		}
	}
	s.awaitDecrypts(m, saved)
	count := len(forget) + strings.Count(siteCommands(s.t, "replayed")+siteCommands(s.t, "promote"), "sudo ")
	s.t.Logf("the takeover took %d commands and %v", count, time.Since(began).Round(100*time.Millisecond))
	if !bytes.Contains(must.Value(os.ReadFile(sitePage))(s.t), fmt.Appendf(nil, "these %d commands", count)) {
		s.t.Errorf("the page does not state that the takeover has %d commands", count)
	}
}

// returnAlone boots the former primary while it cannot reach the new one, and checks that its node does not serve. Then it mends the network.
func (s *sites) returnAlone(old, successor *machine, revoked ciphertext) {
	successor.run("ip route add blackhole " + old.address())
	old.boot()
	wait.Within(s.t, patience, "the node to reject the former primary", func() bool {
		return strings.Contains(old.run("journalctl --boot --unit keyward-node"), "the server does not commit")
	})
	if s.decrypt(old, revoked) == nil {
		s.t.Error("the first site uses a key that the second site has disabled")
	}
	successor.run("ip route delete blackhole " + old.address())
}

// goBack follows the section "Fail back". The first site's disks have survived, with the lost key.
func (s *sites) goBack(lost ciphertext) {
	db1, db2, db3 := s.machines[0], s.machines[1], s.machines[2]
	s.createStandby(db1, db3)
	db2.boot()
	s.awaitHSMs(db3)
	s.awaitOutput(db3, "keyward admin cluster-copies", ` fork `)
	restore := keywardtest.Script(keywardtest.Blocks(s.t, "../../docs/troubleshooting/key-material.md", "restore", "sh"))
	s.operate(db3, strings.Replace(restore, "CLUSTER-ID", s.cluster, 1))
	s.awaitDecrypts(db3, lost)

	s.follow(db3, "stop")
	s.follow(db1, "promote")
	s.awaitOutput(db1, "keyward admin hsm-hosts", `db3 .* away`)
	s.awaitOutput(db1, "keyward admin remove-hsm-host db3 && echo forgotten", "forgotten")
	s.createStandby(db3, db1)
	s.awaitHSMs(db1)
	s.awaitDecrypts(db1, lost)
}

// createStandby makes m the synchronous standby of the primary.
func (s *sites) createStandby(m, primary *machine) {
	s.follow(primary, "slot")
	m.run(strings.Replace(siteCommands(s.t, "standby"), "primary=10.0.2.1", "primary="+primary.address(), 1))
	s.follow(primary, "synchronous")
	wait.Within(s.t, patience, "a synchronous standby", func() bool {
		return primary.run(`sudo -iu postgres psql -Atc 'SELECT sync_state FROM pg_stat_replication'`) == "sync\n"
	})
}

// follow types a part of the page on a machine.
func (s *sites) follow(m *machine, name string) { m.run(siteCommands(s.t, name)) }

// awaitOutput repeats a command of the operator until its output matches a pattern.
func (s *sites) awaitOutput(m *machine, command, pattern string) {
	s.t.Helper()
	wait.Success(s.t, patience, command+" to print "+pattern, func() error {
		if said := s.operate(m, "{ "+command+"\n} || true"); !regexp.MustCompile(pattern).MatchString(said) {
			return errors.New(said)
		}
		return nil
	})
}

// ciphertext is an acknowledged data key.
type ciphertext struct {
	key         string
	blob, plain []byte
}

func (s *sites) encrypt(ctx context.Context, m *machine, key string) (ciphertext, error) {
	out, err := s.kms(m).GenerateDataKey(ctx, &kms.GenerateDataKeyInput{KeyId: &key, KeySpec: types.DataKeySpecAes256})
	if err != nil {
		return ciphertext{}, err
	}
	return ciphertext{key, out.CiphertextBlob, out.Plaintext}, nil
}

// newKey creates a key, and returns its first ciphertext.
func (s *sites) newKey(ctx context.Context, m *machine, in *kms.CreateKeyInput) (ciphertext, error) {
	created, err := s.kms(m).CreateKey(ctx, in)
	if err != nil {
		return ciphertext{}, err
	}
	return s.encrypt(ctx, m, *created.KeyMetadata.KeyId)
}

func (s *sites) decrypt(m *machine, c ciphertext) error {
	out, err := s.kms(m).Decrypt(s.t.Context(), &kms.DecryptInput{CiphertextBlob: c.blob})
	if err == nil && !bytes.Equal(out.Plaintext, c.plain) {
		return errors.New("the decrypted data key differs")
	}
	return err
}

func (s *sites) checkDecrypts(m *machine, all ...ciphertext) {
	s.t.Helper()
	for _, c := range all {
		if err := s.decrypt(m, c); err != nil {
			s.t.Fatalf("decrypting with %s at %s: %v", c.key, m.name(), err)
		}
	}
	s.t.Logf("%s decrypted %d ciphertexts", m.name(), len(all))
}

func (s *sites) awaitDecrypts(m *machine, c ciphertext) {
	s.t.Helper()
	wait.Success(s.t, patience, m.name()+" to decrypt with "+c.key, func() error { return s.decrypt(m, c) })
}

// awaitDisabled waits until a node reports that a key is disabled. The key must not work meanwhile.
func (s *sites) awaitDisabled(m *machine, c ciphertext) {
	s.t.Helper()
	wait.Within(s.t, patience, m.name()+" to refuse "+c.key, func() bool {
		err := s.decrypt(m, c)
		if err == nil {
			s.t.Fatalf("%s decrypts with the disabled key %s", m.name(), c.key)
		}
		return errors.As(err, new(*types.DisabledException))
	})
}

// startLoad lets clients create and rotate ordinary keys, and use a key in the HSMs. It returns once they have made some calls. stop returns
// all acknowledged ciphertexts. The first is the only one of its key, which is an ordinary key.
func (s *sites) startLoad(m *machine, inHSMs string) (stop func() []ciphertext) {
	ctx, cancel := context.WithCancel(s.t.Context())
	ordinary := func() (ciphertext, error) { return s.newKey(ctx, m, &kms.CreateKeyInput{}) }
	rotated := func() (c ciphertext, err error) {
		if c, err = ordinary(); err == nil {
			_, err = s.kms(m).RotateKeyOnDemand(ctx, &kms.RotateKeyOnDemandInput{KeyId: &c.key})
		}
		if err != nil {
			return c, err
		}
		return s.encrypt(ctx, m, c.key)
	}
	var (
		clients, warm sync.WaitGroup
		mu            sync.Mutex
	)
	all := []ciphertext{must.Value(ordinary())(s.t)}
	for _, call := range []func() (ciphertext, error){ordinary, rotated, func() (ciphertext, error) { return s.encrypt(ctx, m, inHSMs) }} {
		warm.Add(1)
		clients.Go(func() {
			for calls, tick := 0, time.Tick(pace/5); ctx.Err() == nil; <-tick {
				if c, err := call(); err == nil { // calls fail when the site is lost
					mu.Lock()
					all = append(all, c)
					mu.Unlock()
					if calls++; calls == 50 {
						warm.Done()
					}
				}
			}
		})
	}
	warmed := make(chan struct{})
	go func() { warm.Wait(); close(warmed) }()
	wait.Receive(s.t, patience, "50 calls of each client", warmed)
	return func() []ciphertext { cancel(); clients.Wait(); return all }
}
