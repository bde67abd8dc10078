package hsmnode

import (
	"testing"

	"keyward/internal/hsm/hsmkey"
	"keyward/internal/hsm/hsmproto"
)

func TestMLDSASurvivesBackup(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 2, "cu")
	first := f.hsms[0]
	u := first.client().login("cu", hsmproto.RoleCryptoUser, userPassword)
	key := u.mustAdd(&hsmproto.GeneratePairRequest{MLDSA: "ML-DSA-65", Private: hsmproto.NewKey{Set: flags{"sign": true}}})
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
