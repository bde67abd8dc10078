package hsmnode

import (
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"keyward/internal/hsm/hsmproto"
)

// TestKillUnderLoad kills one of three HSMs. The others continue to encrypt without errors, and the killed one catches
// up after its restart.
func TestKillUnderLoad(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 3, "cu")
	id := []byte("key")
	var users []*user
	for _, p := range f.hsms {
		users = append(users, p.client().login("cu", hsmproto.RoleCryptoUser, userPassword))
	}
	users[0].generate("", id, 0)
	victim := rand.IntN(3)
	var failures, successes atomic.Int64
	var stops []func()
	for i, u := range users {
		if i == victim {
			continue
		}
		stops = append(stops, loop(4, func() {
			sealed, err := u.encrypt(id, "text")
			if err == nil {
				_, err = u.decrypt(id, sealed)
			}
			if err != nil {
				failures.Add(1)
			}
			successes.Add(1)
		}))
	}
	f.hsms[victim].kill()
	survivor := f.hsms[(victim+1)%3]
	survivor.until("led by a survivor", func(s hsmproto.StatusReply) bool {
		return joined(s) && s.Leader != f.hsms[victim].config.IncarnationID
	})
	f.hsms[victim].start()
	f.hsms[victim].until("back", voters(3))
	f.hsms[victim].serves()
	for _, stop := range stops {
		stop()
	}
	if failures.Load() > 0 || successes.Load() == 0 {
		t.Errorf("%d of %d failed on the survivors", failures.Load(), successes.Load())
	}
	// Its old session has ended. A new session and a new key need all three HSMs.
	c := f.hsms[victim].client().login("cu", hsmproto.RoleCryptoUser, userPassword)
	c.generate("", []byte("key-2"), 3)
	if _, err := c.encrypt(id, "text"); err != nil {
		t.Error(err)
	}
}

// TestTakeOver: without a majority, keys can be used but nothing can change. After a takeover the survivor can change
// users. New keys need a second HSM.
func TestTakeOver(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 2, "cu", "kmsuser")
	survivor, dead := f.hsms[0], f.hsms[1]
	if rand.IntN(2) == 0 {
		survivor, dead = dead, survivor
	}
	c := survivor.client().login("cu", hsmproto.RoleCryptoUser, userPassword)
	lost := dead.client().login("kmsuser", hsmproto.RoleCryptoUser, userPassword)
	busy := survivor.client().login("kmsuser", hsmproto.RoleCryptoUser, userPassword)
	c.generate("", []byte("key"), 0)
	dead.kill()
	<-lost.conn.Done()
	survivor.until("without a leader", func(s hsmproto.StatusReply) bool { return s.Leader == "" })
	change := hsmproto.UserRequest{User: "cu", Role: hsmproto.RoleCryptoUser, Password: []byte("changedPassword")}
	waiting := make(chan struct{})
	go func() { defer close(waiting); exhaustSessions(busy) }()
	refused(t, c.call(hsmproto.OpChangePassword, change, nil), hsmproto.CodeUnavailable)
	if _, err := c.encrypt([]byte("key"), "text"); err != nil {
		t.Errorf("without a majority: %v", err)
	}
	<-waiting
	busy.conn.Close()

	f.epoch++
	alone := f.membership(survivor)
	for range 2 { // a repeated request changes nothing
		if err := survivor.manage(hsmproto.OpTakeOver, alone, nil); err != nil {
			t.Fatal(err)
		}
	}
	survivor.until("alone", voters(1))
	if _, err := c.encrypt([]byte("key"), "text"); err != nil { // the same session
		t.Errorf("after the takeover: %v", err)
	}
	c.must(hsmproto.OpChangePassword, change, nil)
	refused(t, c.call(hsmproto.OpGenerateKey, hsmproto.GenerateKeyRequest{Length: 32}, nil), hsmproto.CodeKeyAvailability)
	// The dead HSM's session has ended, so the user can log in exclusively.
	store := survivor.client()
	survivor.until("without the dead HSM's session", func(s hsmproto.StatusReply) bool { return s.Sessions == 1 })
	if err := store.tryLogin("kmsuser", hsmproto.RoleCryptoUser, userPassword, true); err != nil {
		t.Error(err)
	}

	replacement := f.add(hsmproto.CreateJoin)
	f.setMembers(survivor, replacement)
	replacement.until("joined", voters(2))
	c.generate("", []byte("key-2"), 0)
	r := replacement.client().login("cu", hsmproto.RoleCryptoUser, "changedPassword")
	for _, id := range []string{"key", "key-2"} {
		if _, err := r.encrypt([]byte(id), "text"); err != nil {
			t.Errorf("%s on the replacement: %v", id, err)
		}
	}
	// If the dead HSM returns, the members ignore it.
	dead.start()
	dead.until("alone", func(s hsmproto.StatusReply) bool { return s.Leader == "" })
	if s, err := survivor.status(); err != nil || len(s.Voters) != 2 {
		t.Errorf("survivor: %+v, %v", s, err)
	}
}

// exhaustSessions starts more calls on one connection than are allowed, while the HSM has no leader. Those above the
// limit fail at once, the others after waiting for a leader. On a slow machine, the first ones end before the last ones begin, so it tries again.
func exhaustSessions(c *user) {
	const more = 50
	var codes map[hsmproto.Code]int
	for range 10 {
		answers := make(chan error, hsmproto.MaxSessionsPerConnection+more)
		for range cap(answers) {
			go func() { answers <- c.call(hsmproto.OpGenerateKey, hsmproto.GenerateKeyRequest{Length: 32}, nil) }()
		}
		codes = make(map[hsmproto.Code]int)
		for range cap(answers) {
			if refusal, ok := errors.AsType[*hsmproto.Error](<-answers); ok {
				codes[refusal.Code]++
			}
		}
		if codes[hsmproto.CodeNoSession] == more && codes[hsmproto.CodeUnavailable] == hsmproto.MaxSessionsPerConnection {
			return
		}
	}
	c.t.Errorf("refusals of %d calls too many: %v", more, codes)
}

// TestTakeOverRejoinsOthers: a survivor can take over after a restart, without having seen a leader, even if it is
// killed during the takeover. A member that was down then deletes its state and joins anew.
func TestTakeOverRejoinsOthers(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 3, "cu")
	c := f.hsms[0].client().login("cu", hsmproto.RoleCryptoUser, userPassword)
	c.generate("", []byte("key"), 0)
	survivor, back := f.hsms[0], f.hsms[1]
	for _, p := range f.hsms {
		p.kill()
	}
	survivor.start()
	if s, err := survivor.status(); err != nil || !s.Joined || s.Leader != "" || len(s.Voters) != 3 {
		t.Errorf("a survivor that has not replayed its log reports %+v, %v", s, err)
	}
	f.epoch++
	q := f.membership(survivor, back)
	for range 4 {
		answered := make(chan struct{})
		go func() {
			defer close(answered)
			_ = survivor.manage(hsmproto.OpTakeOver, q, nil) // the HSM may be killed before it replies
		}()
		select {
		case <-answered:
		case <-time.After(time.Duration(rand.IntN(100)) * time.Millisecond):
		}
		survivor.kill()
		<-answered
		survivor.start()
	}
	if err := survivor.manage(hsmproto.OpTakeOver, q, nil); err != nil {
		t.Fatal(err)
	}
	survivor.until("alone", joined)
	back.start()
	if err := back.manage(hsmproto.OpSetMembers, q, nil); err != nil {
		t.Fatal(err)
	}
	back.until("a member again", voters(2))
	c = back.client().login("cu", hsmproto.RoleCryptoUser, userPassword)
	if _, err := c.encrypt([]byte("key"), "text"); err != nil {
		t.Error(err)
	}
	c.generate("", []byte("key-2"), 0)
}

// TestTakeOverRightAfterJoining checks that an HSM can take over as soon as it reports that it has joined, even if
// every HSM is killed at that moment.
func TestTakeOverRightAfterJoining(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 1, "cu")
	f.hsms[0].client().login("cu", hsmproto.RoleCryptoUser, userPassword).generate("", []byte("key"), 1)
	newest := f.add(hsmproto.CreateJoin)
	f.setMembers(f.hsms...)
	newest.until("joined", func(s hsmproto.StatusReply) bool { return s.Joined })
	for _, p := range f.hsms {
		p.kill()
	}
	newest.start()
	f.epoch++
	if err := newest.manage(hsmproto.OpTakeOver, f.membership(newest), nil); err != nil {
		t.Fatal(err)
	}
	newest.until("alone", voters(1))
	if _, err := newest.client().login("cu", hsmproto.RoleCryptoUser, userPassword).encrypt([]byte("key"), "text"); err != nil {
		t.Error(err)
	}
}

// TestLeftBehind checks that HSMs of an earlier group acknowledge nothing after a takeover, even if they are a majority
// of their group and the HSM that took over has left the cluster.
func TestLeftBehind(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 3, "cu")
	f.hsms[0].kill()
	f.epoch++
	left := f.membership(f.hsms[1:]...)
	left.MinGroup = f.epoch
	for _, p := range f.hsms[1:] {
		if err := p.manage(hsmproto.OpSetMembers, left, nil); err != nil {
			t.Fatal(err)
		}
	}
	refused(t, f.hsms[1].client().tryLogin("cu", hsmproto.RoleCryptoUser, userPassword, false), hsmproto.CodeUnavailable)
	if s, err := f.hsms[1].status(); err != nil || s.Leader != "" {
		t.Errorf("status %+v, %v", s, err)
	}
}

// TestFence checks that a fenced HSM loses its vote and its sessions while it is still running.
func TestFence(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 3, "kmsuser")
	fenced := f.hsms[rand.IntN(3)]
	var rest []*process
	for _, p := range f.hsms {
		if p != fenced {
			rest = append(rest, p)
		}
	}
	held := fenced.client()
	if err := held.tryLogin("kmsuser", hsmproto.RoleCryptoUser, userPassword, true); err != nil {
		t.Fatal(err)
	}
	f.setMembers(rest...)
	for _, p := range rest {
		p.until("without the fenced HSM", func(s hsmproto.StatusReply) bool { return voters(2)(s) && s.Sessions == 0 })
	}
	c := rest[0].client()
	if err := c.tryLogin("kmsuser", hsmproto.RoleCryptoUser, userPassword, true); err != nil {
		t.Fatal(err)
	}
	c.generate("", nil, 2)
	fenced.until("cut off", func(s hsmproto.StatusReply) bool { return s.Leader == "" })
	refused(t, held.call(hsmproto.OpChangePassword, hsmproto.UserRequest{
		User: "kmsuser", Role: hsmproto.RoleCryptoUser, Password: []byte("anotherPassword"),
	}, nil), hsmproto.CodeUnavailable)
}

// TestStaleLeader: a leader with an older membership neither removes members that it does not know nor acknowledges
// changes without them.
func TestStaleLeader(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 2, "cu")
	leader := f.hsms[0]
	if s, err := leader.status(); err != nil || s.Leader != leader.config.IncarnationID {
		leader = f.hsms[1]
	}
	stale := f.hsms[0]
	if stale == leader {
		stale = f.hsms[1]
	}
	added := f.add(hsmproto.CreateJoin)
	f.epoch++
	q := f.membership(f.hsms...)
	for _, p := range []*process{leader, added} { // but not stale
		if err := p.manage(hsmproto.OpSetMembers, q, nil); err != nil {
			t.Fatal(err)
		}
	}
	added.until("joined", voters(3))
	c := stale.client().login("cu", hsmproto.RoleCryptoUser, userPassword)
	leader.kill()
	leader.start() // it may become leader again, and then the test has nothing to check
	stale.until("led, or left behind by the new one, which it does not know", func(s hsmproto.StatusReply) bool {
		of, err := added.status()
		return joined(s) || err == nil && of.Leader == added.config.IncarnationID
	})
	err := c.call(hsmproto.OpGenerateKey, hsmproto.GenerateKeyRequest{Length: 32, ID: []byte("key"), MinHsms: 1}, nil)
	if s, statusErr := added.status(); statusErr != nil || len(s.Voters) != 3 {
		t.Errorf("the new HSM sees %+v, %v", s, statusErr)
	}
	if err != nil {
		refused(t, err, hsmproto.CodeUnavailable)
	}
	if err := stale.manage(hsmproto.OpSetMembers, q, nil); err != nil {
		t.Fatal(err)
	}
	whole := added.until("complete", voters(3))
	for _, p := range f.hsms { // an HSM that lags behind would not confirm a new key
		p.until("complete", func(s hsmproto.StatusReply) bool { return voters(3)(s) && s.LastIndex >= whole.LastIndex })
	}
	c = added.client().login("cu", hsmproto.RoleCryptoUser, userPassword)
	c.generate("", []byte("key-2"), 3)
}

// TestKillEverything kills all HSMs several times. Every acknowledged key must still exist.
func TestKillEverything(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 2, "cu")
	answered := 0
	for round := range 4 {
		c := f.hsms[round%2].client().login("cu", hsmproto.RoleCryptoUser, userPassword)
		stop := loop(1, func() {
			id := []byte{byte(answered)}
			err := c.call(hsmproto.OpGenerateKey, hsmproto.GenerateKeyRequest{Label: "k", ID: append([]byte("id-"), id...), Length: 32}, nil)
			if err == nil {
				answered++
			}
		})
		<-time.After(time.Duration(50+rand.IntN(200)) * time.Millisecond)
		for _, p := range f.hsms {
			_ = p.cmd.Process.Kill()
		}
		for _, p := range f.hsms {
			<-p.gone
		}
		stop()
		for _, p := range f.hsms {
			p.start()
		}
		for _, p := range f.hsms {
			p.until("back", voters(2))
			p.serves()
		}
		check := f.hsms[(round+1)%2].client().login("cu", hsmproto.RoleCryptoUser, userPassword)
		var found hsmproto.FindKeysReply
		check.must(hsmproto.OpFindKeys, hsmproto.FindKeysRequest{}, &found)
		if found.Total < answered {
			t.Fatalf("round %d: %d keys were acknowledged, %d exist", round, answered, found.Total)
		}
		answered = found.Total // the last key may exist although its reply was lost
	}
	if answered == 0 {
		t.Error("no key was generated")
	}
}

// TestLateChangeOfUser checks that a request that an HSM receives late, after the client has given up, cannot undo a
// newer change.
func TestLateChangeOfUser(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 2, "cu")
	admin := f.hsms[0].client().login("admin", hsmproto.RoleAdmin, adminPassword)
	request := func(password string) hsmproto.UserRequest {
		var now hsmproto.InfoReply
		admin.must(hsmproto.OpInfo, hsmproto.Empty{}, &now)
		return hsmproto.UserRequest{User: "cu", Role: hsmproto.RoleCryptoUser, Password: []byte(password), Version: now.Version}
	}
	late := request("latePassword")
	admin.must(hsmproto.OpChangePassword, request("newestPassword"), nil)
	slow := f.hsms[1].client().login("admin", hsmproto.RoleAdmin, adminPassword)
	refused(t, slow.call(hsmproto.OpChangePassword, late, nil), hsmproto.CodeConflict)
	refused(t, slow.call(hsmproto.OpDeleteUser, late, nil), hsmproto.CodeConflict)
	f.hsms[1].client().login("cu", hsmproto.RoleCryptoUser, "newestPassword").conn.Close()

	late = request("latePassword")
	f.hsms[1].until("without the user's session", func(s hsmproto.StatusReply) bool { return s.Sessions == 2 })
	admin.must(hsmproto.OpDeleteUser, request(""), nil)
	refused(t, slow.call(hsmproto.OpCreateUser, late, nil), hsmproto.CodeConflict)
}
