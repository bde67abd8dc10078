package pkcs11_test

import (
	"context"
	"crypto/sha1"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmtest"
	"keyward/internal/pkcs11/ck"
	"keyward/internal/pkcs11/token"
)

// TestRules checks rules of PKCS #11 2.40, and what programs that were written for AWS's library or SoftHSM2 rely on.
func TestRules(t *testing.T) {
	t.Parallel()
	cluster := hsmtest.Start(t, 2)
	cluster.Activate("alice", "bob")
	for name, test := range map[string]func(*testing.T, *hsmtest.Cluster){
		"slots": testSlots, "mode": testMode, "sessions": testSessions, "hidden objects": testHidden, "searches": testSearches,
		"silent search": testSilentSearch, "return codes": testReturnCodes, "ends of operations": testEnds, "unreadable calls": testUnreadable,
	} {
		t.Run(name, func(t *testing.T) { t.Parallel(); test(t, cluster) })
	}
}

// TestListOfMLDSA checks that the mechanisms work before they are listed, and that the list does not outgrow a program's buffer.
func TestListOfMLDSA(t *testing.T) {
	t.Parallel()
	cluster := hsmtest.Start(t, 1)
	cluster.Activate("alice")
	lists := func(c *client) bool {
		return slices.Contains(c.must("C_GetMechanismList", 0, enough)[0].([]uint64), uint64(ck.CKM_ML_DSA))
	}
	owner, other := newClient(t, 2, slotOf(cluster)), newClient(t, 2, slotOf(cluster))
	if lists(owner) {
		t.Error("ML-DSA is listed without a key")
	}
	other.login("alice")
	other.must("C_GetMechanismList", 0, room(0))
	owner.must("C_GetMechanismInfo", 0, int(ck.CKM_ML_DSA))
	owner.must("C_GenerateKeyPair", owner.login("alice"), mechanism{kind: ck.CKM_ML_DSA_KEY_PAIR_GEN},
		template{{ck.CKA_PARAMETER_SET, 1}}, template{})
	if !lists(owner) {
		t.Error("ML-DSA is not listed with a key")
	}
	if lists(other) {
		t.Error("the list has grown after the call for its length")
	}
}

func TestMechanismsOfSilentHSMs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		end := make(chan struct{})
		defer close(end)
		c := newClient(t, 2, token.Cluster{Connect: func(context.Context, time.Time) (token.HSMs, error) {
			<-end
			return nil, hsmclient.ErrUnreachable
		}})
		start := time.Now()
		c.must("C_GetMechanismList", 0, room(0))
		list := c.must("C_GetMechanismList", 0, enough)[0].([]uint64)
		if waited := time.Since(start); waited > 2*time.Second || slices.Contains(list, uint64(ck.CKM_ML_DSA)) {
			t.Errorf("after %v, the mechanisms are %x", waited, list)
		}
		if log := c.log.String(); strings.Count(log, "KEYWARD_PKCS11_LIST_ML_DSA") != 1 {
			t.Errorf("the log does not name the variable once: %s", log)
		}
	})
}

// panickingHSMs can connect and close. All other calls panic.
type panickingHSMs struct{ token.HSMs }

func (panickingHSMs) Info(context.Context) ([]hsmproto.InfoReply, error) {
	return []hsmproto.InfoReply{{}}, nil
}

func (panickingHSMs) FindPublic(context.Context, hsmproto.FindKeysRequest) (hsmproto.FindKeysReply, error) {
	panic("a fault")
}

func (panickingHSMs) Close() error { return nil }

// TestMechanismsWithPendingLogin checks that the list makes the public search instead of the login, and survives a panic in it.
func TestMechanismsWithPendingLogin(t *testing.T) {
	t.Parallel()
	var up atomic.Bool
	c := newClient(t, 2, token.Cluster{Connect: func(context.Context, time.Time) (token.HSMs, error) {
		if !up.Load() {
			return nil, hsmclient.ErrUnreachable
		}
		return panickingHSMs{}, nil
	}})
	c.refused(ck.CKR_DEVICE_ERROR, "C_Login", c.open(readOnly), ck.CKU_USER, "alice:wrong password")
	up.Store(true)
	c.must("C_GetMechanismList", 0, enough)
	if log := c.log.String(); !strings.Contains(log, "FindPublic") {
		t.Errorf("the log lacks the panic of the public search: %s", log)
	}
}

// TestSilentHSMs checks that the timeouts of threads do not add up.
func TestSilentHSMs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const timeout = 4 * time.Second
		c := newClient(t, 2, token.Cluster{Connect: func(context.Context, time.Time) (token.HSMs, error) {
			time.Sleep(timeout)
			return nil, hsmclient.ErrUnreachable
		}})
		start := time.Now()
		var threads sync.WaitGroup
		for range 8 {
			s := c.open(readOnly)
			threads.Go(func() { c.refused(ck.CKR_DEVICE_ERROR, "C_FindObjectsInit", s, template{}) })
		}
		threads.Wait()
		if waited := time.Since(start); waited != timeout {
			t.Errorf("the searches took %v", waited)
		}
	})
}

// intercepted are HSMs that call before with the name of some requests. Its error replaces the reply.
type intercepted struct {
	token.HSMs
	before func(request string) error
}

func intercept(cluster *hsmtest.Cluster, before func(request string) error) token.Cluster {
	return slotOf(cluster, func(hsms token.HSMs) token.HSMs { return intercepted{hsms, before} })
}

func (i intercepted) FindPublic(ctx context.Context, q hsmproto.FindKeysRequest) (hsmproto.FindKeysReply, error) {
	if err := i.before("FindPublic"); err != nil {
		return hsmproto.FindKeysReply{}, err
	}
	return i.HSMs.FindPublic(ctx, q)
}

func (i intercepted) FindKeys(ctx context.Context, q hsmproto.FindKeysRequest) (hsmproto.FindKeysReply, error) {
	if err := i.before("FindKeys"); err != nil {
		return hsmproto.FindKeysReply{}, err
	}
	return i.HSMs.FindKeys(ctx, q)
}

func (i intercepted) WrapKey(ctx context.Context, q hsmproto.WrapKeyRequest) ([]byte, error) {
	if err := i.before("WrapKey"); err != nil {
		return nil, err
	}
	return i.HSMs.WrapKey(ctx, q)
}

func (c *client) generateAES(s uint64, more ...attribute) uint64 {
	c.t.Helper()
	return c.must("C_GenerateKey", s, mechanism{kind: ck.CKM_AES_KEY_GEN}, append(template{{ck.CKA_VALUE_LEN, 32}}, more...))[0].(uint64)
}

func testSlots(t *testing.T, cluster *hsmtest.Cluster) {
	const atAWS = uint64(0x2000000000000001)
	unused := token.Cluster{Label: "second", ListMLDSA: new(true), Connect: func(context.Context, time.Time) (token.HSMs, error) {
		t.Error("a list of slots, or of mechanisms with ListMLDSA set, waits for HSMs")
		return nil, hsmclient.ErrUnreachable
	}}
	c := newClient(t, 2, slotOf(cluster), unused)
	if slots := c.must("C_GetSlotList", byte(1), enough)[0].([]uint64); !slices.Equal(slots, []uint64{0, 1}) {
		t.Errorf("the slots are %x", slots)
	}
	if n := c.must("C_GetSlotList", byte(1), room(1))[0]; n != 2 {
		t.Errorf("a small buffer gets %v", n)
	}
	for id, want := range map[uint64]string{0: "hsm1", atAWS: "hsm1", 1: "second"} {
		if label := c.must("C_GetTokenInfo", id)[0]; label != want {
			t.Errorf("slot %x has the token %q", id, label)
		}
		if shown := c.must("C_GetSessionInfo", c.must("C_OpenSession", id, readOnly)[0])[0]; shown != id {
			t.Errorf("a session of slot %x shows the slot %x", id, shown)
		}
	}
	c.must("C_GetMechanismList", 1, enough)
	c.must("C_GetMechanismInfo", 1, int(ck.CKM_ECDSA))
	c.refused(ck.CKR_SLOT_ID_INVALID, "C_GetTokenInfo", 2)
	c.refused(ck.CKR_SLOT_ID_INVALID, "C_GetTokenInfo", atAWS+1)
	c.refused(ck.CKR_NO_EVENT, "C_WaitForSlotEvent", ck.CKF_DONT_BLOCK)
	c.refused(ck.CKR_FUNCTION_NOT_SUPPORTED, "C_WaitForSlotEvent", 0)
}

// testMode checks RSA with PKCS #1 v1.5, which encrypts only outside of FIPS mode.
func testMode(t *testing.T, cluster *hsmtest.Cluster) {
	decrypts := func(c *client) bool {
		return c.must("C_GetMechanismInfo", 0, int(ck.CKM_RSA_PKCS))[2].(uint64)&ck.CKF_DECRYPT != 0
	}
	c, how := newClient(t, 2, slotOf(cluster)), mechanism{kind: ck.CKM_RSA_PKCS}
	if decrypts(c) {
		t.Error("the mechanism decrypts in FIPS mode")
	}
	s := c.login("alice")
	public, private := c.generateRSA(s, "mode", false)
	c.refused(ck.CKR_MECHANISM_INVALID, "C_EncryptInit", s, how, public)
	c.refused(ck.CKR_MECHANISM_INVALID, "C_DecryptInit", s, how, private)
	c.refused(ck.CKR_MECHANISM_INVALID, "C_WrapKey", s, how, public, private, enough)
	c.refused(ck.CKR_MECHANISM_INVALID, "C_UnwrapKey", s, how, private, "wrapped", template{})
	c.refused(ck.CKR_MECHANISM_INVALID, "C_DecryptInit", s, mechanism{kind: ck.CKM_ECDSA}, private)
	if log := c.log.String(); strings.Count(log, "is in FIPS mode") != 4 {
		t.Errorf("not four messages name the mode:\n%s", log)
	}

	other := slotOf(hsmtest.StartInMode(t, 1, "NON_FIPS"))
	if !decrypts(newClient(t, 2, other)) {
		t.Error("outside of FIPS mode, the mechanism does not decrypt before a login")
	}
	listsEdDSA := func(c *client) bool {
		return slices.Contains(c.must("C_GetMechanismList", 0, enough)[0].([]uint64), uint64(ck.CKM_EDDSA))
	}
	if listsEdDSA(c) || !listsEdDSA(newClient(t, 2, other)) {
		t.Error("Ed25519 must be listed unless the HSMs have reported FIPS mode")
	}
	away := token.Cluster{Connect: func(context.Context, time.Time) (token.HSMs, error) { return nil, hsmclient.ErrUnreachable }}
	if decrypts(newClient(t, 2, away)) {
		t.Error("the mechanism decrypts in an unknown mode")
	}
	local := template{
		{ck.CKA_CLASS, ck.CKO_PUBLIC_KEY}, {ck.CKA_KEY_TYPE, ck.CKK_RSA}, {ck.CKA_MODULUS, c.value(s, public, ck.CKA_MODULUS)},
		{ck.CKA_PUBLIC_EXPONENT, []byte{1, 0, 1}},
	}
	c = newClient(t, 2, other)
	s = c.open(readOnly)
	c.must("C_EncryptInit", s, how, c.must("C_CreateObject", s, local)[0])
	c = newClient(t, 2, away)
	s = c.open(readOnly)
	c.refused(ck.CKR_DEVICE_ERROR, "C_EncryptInit", s, how, c.must("C_CreateObject", s, local)[0])
}

// testSessions follows the states of sessions (PKCS #11 Usage Guide 2.40, section 2.6).
func testSessions(t *testing.T, cluster *hsmtest.Cluster) {
	const pin = "alice:" + hsmtest.UserPassword
	c := newClient(t, 2, slotOf(cluster))
	c.refused(ck.CKR_SESSION_PARALLEL_NOT_SUPPORTED, "C_OpenSession", 0, ck.CKF_RW_SESSION)
	reader, writer := c.open(readOnly), c.open(readWrite)
	expect := func(when string, ofReader, ofWriter uint64, wrongPIN bool) {
		t.Helper()
		r, w := c.must("C_GetSessionInfo", reader)[1], c.must("C_GetSessionInfo", writer)[1]
		low := c.must("C_GetTokenInfo", 0)[4].(uint64)&ck.CKF_USER_PIN_COUNT_LOW != 0
		if r != ofReader || w != ofWriter || low != wrongPIN {
			t.Errorf("%s: states %v and %v, wrong PIN %v", when, r, w, low)
		}
	}
	c.refused(ck.CKR_USER_NOT_LOGGED_IN, "C_Logout", reader)
	c.refused(ck.CKR_PIN_INCORRECT, "C_Login", reader, ck.CKU_USER, "no colon")
	expect("after a wrong PIN", 0, 2, true)
	c.must("C_Login", reader, ck.CKU_USER, pin)
	c.refused(ck.CKR_USER_ALREADY_LOGGED_IN, "C_Login", writer, ck.CKU_USER, "")
	expect("after a login", 1, 3, false)
	c.must("C_Logout", writer)
	expect("after a logout", 0, 2, false)
	c.must("C_Login", reader, ck.CKU_USER, pin)
	c.must("C_CloseAllSessions", 0)
	c.refused(ck.CKR_SESSION_HANDLE_INVALID, "C_CloseSession", reader)
	reader, writer = c.open(readOnly), c.open(readWrite)
	expect("after the last session", 0, 2, false)
}

// testHidden uses the handles of objects that a program must not see.
func testHidden(t *testing.T, cluster *hsmtest.Cluster) {
	var ended atomic.Bool
	c, other := newClient(t, 2, intercept(cluster, func(string) error {
		if ended.Swap(false) {
			return &hsmproto.Error{Code: hsmproto.CodeNotLoggedIn}
		}
		return nil
	})), newClient(t, 2, slotOf(cluster))
	s := c.login("alice")
	invisible := func(handle uint64) {
		t.Helper()
		c.refused(ck.CKR_OBJECT_HANDLE_INVALID, "C_GetAttributeValue", s, handle, query{{ck.CKA_LABEL, 100}})
		c.refused(ck.CKR_OBJECT_HANDLE_INVALID, "C_CopyObject", s, handle, template{})
		c.refused(ck.CKR_OBJECT_HANDLE_INVALID, "C_SetAttributeValue", s, handle, template{{ck.CKA_TOKEN, true}})
		c.refused(ck.CKR_OBJECT_HANDLE_INVALID, "C_DestroyObject", s, handle)
	}
	foreign := other.generateAES(other.login("alice"))
	invisible(foreign)
	invisible(foreign &^ (1 << 63))
	c.refused(ck.CKR_KEY_HANDLE_INVALID, "C_SignInit", s, mechanism{kind: ck.CKM_AES_CMAC}, foreign)

	public, _ := c.generateEC(s, "hidden", false)
	certificate := c.certify(s, "hidden", c.value(s, public, ck.CKA_PUBLIC_KEY_INFO), true)
	c.must("C_Logout", s)
	invisible(certificate)

	c.must("C_Login", s, ck.CKU_USER, "alice:"+hsmtest.UserPassword)
	ofAlice := c.generateAES(s)
	ended.Store(true) // the HSMs end the login
	c.refused(ck.CKR_USER_NOT_LOGGED_IN, "C_FindObjectsInit", s, template{})
	c.must("C_Login", s, ck.CKU_USER, "bob:"+hsmtest.UserPassword)
	invisible(ofAlice)
}

func testSearches(t *testing.T, cluster *hsmtest.Cluster) {
	var requests atomic.Int32
	c := newClient(t, 2, intercept(cluster, func(string) error { requests.Add(1); return nil }))
	s := c.login("bob")
	public, private := c.generateEC(s, "searches", false)
	id := sha1.Sum(c.value(s, public, ck.CKA_PUBLIC_KEY_INFO))
	secret := c.generateAES(s, attribute{ck.CKA_ID, id[:]})
	const trustOfNSS = 0xce534353
	for _, search := range []struct {
		what     template
		want     []uint64
		requests int32
	}{
		{template{{ck.CKA_ID, id[:]}}, []uint64{secret, private, public}, 2},
		{template{{ck.CKA_ID, id[:]}, {ck.CKA_LABEL, "searches"}}, []uint64{private, public}, 1},
		{template{{ck.CKA_ID, id[:]}, {ck.CKA_CLASS, ck.CKO_SECRET_KEY}}, []uint64{secret}, 1},
		{template{{ck.CKA_CLASS, trustOfNSS}}, nil, 0},
	} {
		requests.Store(0)
		if found := c.find(s, search.what); !slices.Equal(found, search.want) || requests.Load() != search.requests {
			t.Errorf("%v finds %x with %d requests, want %x with %d", search.what, found, requests.Load(), search.want, search.requests)
		}
	}

	c.refused(ck.CKR_OPERATION_NOT_INITIALIZED, "C_FindObjects", s, room(1))
	c.must("C_FindObjectsInit", s, template{{ck.CKA_LABEL, "searches"}})
	c.refused(ck.CKR_OPERATION_ACTIVE, "C_FindObjectsInit", s, template{})
	for _, want := range [][]uint64{{private}, {public}, {}} {
		if found := c.must("C_FindObjects", s, room(1))[0].([]uint64); !slices.Equal(found, want) {
			t.Errorf("the next object is %x, want %x", found, want)
		}
	}
	c.must("C_FindObjectsFinal", s)
	c.refused(ck.CKR_OPERATION_NOT_INITIALIZED, "C_FindObjectsFinal", s)
}

// testSilentSearch logs in while another thread's search waits for an answer.
func testSilentSearch(t *testing.T, cluster *hsmtest.Cluster) {
	waiting, done := make(chan bool), make(chan error)
	silence, answer := context.WithTimeout(t.Context(), time.Minute)
	defer answer()
	c := newClient(t, 2, intercept(cluster, func(string) error {
		close(waiting)
		<-silence.Done()
		return nil
	}))
	searcher := c.open(readOnly)
	go func() {
		_, err := c.call("C_FindObjectsInit", searcher, template{{ck.CKA_LABEL, "silent"}})
		done <- err
	}()
	<-waiting
	c.must("C_CloseSession", c.login("alice"))
	if silence.Err() != nil {
		t.Error("the login waited for the search")
	}
	answer()
	if err := <-done; err != nil {
		t.Errorf("the search: %v", err)
	}
}

// testReturnCodes checks that each function returns only codes that the standard lists for it.
func testReturnCodes(t *testing.T, cluster *hsmtest.Cluster) {
	var away atomic.Bool
	c := newClient(t, 2, intercept(cluster, func(request string) error {
		if away.Load() && request == "WrapKey" {
			return hsmclient.ErrUnreachable
		}
		return nil
	}))
	s := c.login("alice")
	pair := c.must("C_GenerateKeyPair", s, mechanism{kind: ck.CKM_RSA_PKCS_KEY_PAIR_GEN},
		template{{ck.CKA_MODULUS_BITS, 2048}, {ck.CKA_WRAP, true}}, template{{ck.CKA_UNWRAP, true}, {ck.CKA_DECRYPT, true}})
	oaep := mechanism{ck.CKM_RSA_PKCS_OAEP, []any{int(ck.CKM_SHA256), ck.CKG_MGF1_SHA256, ck.CKZ_DATA_SPECIFIED, []byte{}}}
	key, garbage := c.generateAES(s, attribute{ck.CKA_SENSITIVE, false}), make([]byte, 256)
	aes := template{{ck.CKA_CLASS, ck.CKO_SECRET_KEY}, {ck.CKA_KEY_TYPE, ck.CKK_AES}}
	c.refused(ck.CKR_WRAPPING_KEY_HANDLE_INVALID, "C_WrapKey", s, oaep, 0, key, enough)
	c.refused(ck.CKR_WRAPPING_KEY_TYPE_INCONSISTENT, "C_WrapKey", s, oaep, key, key, enough)
	c.refused(ck.CKR_KEY_HANDLE_INVALID, "C_WrapKey", s, oaep, pair[0], 0, enough)
	c.refused(ck.CKR_UNWRAPPING_KEY_HANDLE_INVALID, "C_UnwrapKey", s, oaep, 0, garbage, aes)
	c.refused(ck.CKR_UNWRAPPING_KEY_TYPE_INCONSISTENT, "C_UnwrapKey", s, oaep, key, garbage, aes)
	c.refused(ck.CKR_WRAPPED_KEY_INVALID, "C_UnwrapKey", s, oaep, pair[1], garbage, aes)
	c.must("C_DecryptInit", s, oaep, pair[1])
	c.refused(ck.CKR_ENCRYPTED_DATA_LEN_RANGE, "C_Decrypt", s, make([]byte, 257), enough)

	guarded := c.generateAES(s, template{{ck.CKA_SENSITIVE, false}, {ck.CKA_WRAP_WITH_TRUSTED, true}}...)
	if code := ck.Error(c.must("C_GetAttributeValue", s, guarded, query{{ck.CKA_VALUE, 32}})[1].(uint64)); code != ck.CKR_ATTRIBUTE_SENSITIVE {
		t.Errorf("a secret that only trusted keys wrap: %v", code)
	}
	away.Store(true)
	c.refused(ck.CKR_DEVICE_ERROR, "C_GetAttributeValue", s, key, query{{ck.CKA_VALUE, 32}})
	if code := ck.Error(c.must("C_GetAttributeValue", s, key, query{{ck.CKA_VALUE, 31}})[1].(uint64)); code != ck.CKR_BUFFER_TOO_SMALL {
		t.Errorf("a secret in a small buffer: %v", code)
	}
}

// testEnds checks that each error ends its operation, and that a query for a length does not.
func testEnds(t *testing.T, cluster *hsmtest.Cluster) {
	c := newClient(t, 2, slotOf(cluster))
	s := c.login("alice")
	key := c.generateAES(s, attribute{ck.CKA_ENCRYPT, true}, attribute{ck.CKA_DECRYPT, true})
	public, private := c.generateEC(s, "ends", false)
	ecb, ecdsa, sha := mechanism{kind: ck.CKM_AES_ECB}, mechanism{kind: ck.CKM_ECDSA}, mechanism{kind: ck.CKM_SHA256}
	starts := map[string][]any{
		"C_Encrypt": {s, ecb, key}, "C_Decrypt": {s, ecb, key}, "C_Sign": {s, ecdsa, private}, "C_Verify": {s, ecdsa, public}, "C_Digest": {s, sha},
	}
	long := make([]byte, 1001)
	for _, failure := range []struct {
		operation, step string
		code            ck.Error
		arguments       []any
	}{
		{"C_Encrypt", "", ck.CKR_DATA_LEN_RANGE, []any{s, long, enough}},
		{"C_Encrypt", "", ck.CKR_DATA_LEN_RANGE, []any{s, long, room(0)}},
		{"C_Decrypt", "", ck.CKR_ENCRYPTED_DATA_LEN_RANGE, []any{s, long, enough}},
		{"C_Sign", "Update", ck.CKR_DATA_LEN_RANGE, []any{s, long}},
		{"C_Verify", "", ck.CKR_SIGNATURE_LEN_RANGE, []any{s, "text", long}},
		{"C_Verify", "", ck.CKR_SIGNATURE_INVALID, []any{s, "text", long[:64]}},
		{"C_Verify", "Update", ck.CKR_DATA_LEN_RANGE, []any{s, long}},
	} {
		c.must(failure.operation+"Init", starts[failure.operation]...) // fails if the last error left it active
		c.refused(failure.code, failure.operation+failure.step, failure.arguments...)
	}
	for _, operation := range slices.Sorted(maps.Keys(starts)) {
		c.must(operation+"Init", starts[operation]...)
		if operation == "C_Verify" {
			continue
		}
		n := c.must(operation, s, long[:32], room(0))[0].(int)
		c.must(operation, s, long[:32], room(n-1))
		if out := c.must(operation, s, long[:32], room(n))[0].([]byte); len(out) != n {
			t.Errorf("%s returns %d bytes after announcing %d", operation, len(out), n)
		}
		c.refused(ck.CKR_OPERATION_NOT_INITIALIZED, operation, s, long[:32], enough)
	}
}

// testUnreadable checks calls whose arguments never reach the session.
func testUnreadable(t *testing.T, cluster *hsmtest.Cluster) {
	const md5 = 0x210
	c := newClient(t, 2, slotOf(cluster))
	s := c.open(readOnly)
	c.refused(ck.CKR_MECHANISM_INVALID, "C_DigestInit", s, mechanism{kind: md5})
	c.refused(ck.CKR_SESSION_HANDLE_INVALID, "C_DigestInit", s+1, mechanism{kind: md5})
	c.must("C_DigestInit", s, mechanism{kind: ck.CKM_SHA256})
	c.refused(ck.CKR_DATA_LEN_RANGE, "C_DigestUpdate", s, make([]byte, 16<<20))
	c.refused(ck.CKR_OPERATION_NOT_INITIALIZED, "C_DigestFinal", s, enough) // a digest would lack that part
}
