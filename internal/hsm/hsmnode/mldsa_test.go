package hsmnode

import (
	"strings"
	"testing"

	"keyward/internal/hsm/hsmkey"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest/wait"
)

// TestMLDSAAfterUpgrade checks that ML-DSA keys wait for the last HSM of 0.4.0, and survive a backup.
func TestMLDSAAfterUpgrade(t *testing.T) {
	t.Parallel()
	f, first, second := halfUpgraded(t)
	u := first.client().login("cu", hsmproto.RoleCryptoUser, userPassword)
	generate := &hsmproto.GeneratePairRequest{MLDSA: "ML-DSA-65", Private: hsmproto.NewKey{Set: flags{"sign": true}}}
	if _, err := u.addKey(generate); err == nil || !strings.Contains(err.Error(), "hsm-2 has an earlier release") {
		t.Fatalf("beside an HSM of 0.4.0: %v", err)
	}
	second.end()
	second.env = nil
	second.start()
	var key hsmproto.Key
	wait.Within(t, maxWait, "a new key", func() bool { // the HSMs may be electing a leader
		var err error
		key, err = u.addKey(generate)
		return err == nil
	})
	_, err := u.addKey(&hsmproto.GeneratePairRequest{MLDSA: "ML-DSA-1"})
	refused(t, err, hsmproto.CodeBadRequest)

	r := f.from(first.takeBackup())
	restored := r.add(hsmproto.CreateRestore)
	r.setMembers(restored)
	restored.until("leader", voters(1))
	u = restored.client().login("cu", hsmproto.RoleCryptoUser, userPassword)
	sign := hsmproto.CryptRequest{Reference: key.Reference, Mechanism: hsmproto.MechanismMLDSA, Data: make([]byte, hsmkey.MuSize)}
	var signed hsmproto.CryptReply
	u.must(hsmproto.OpSign, sign, &signed)
	if !hsmkey.VerifyMLDSA(key.Public, sign.Data, signed.Data) {
		t.Error("the signature of the restored key is wrong")
	}
	sign.Data = []byte("no mu")
	refused(t, u.call(hsmproto.OpSign, sign, &signed), hsmproto.CodeBadRequest)
}
