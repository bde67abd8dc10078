package hsmnode

import (
	"crypto/tls"
	"io"
	"net"
	"reflect"
	"strconv"
	"testing"
	"time"

	"keyward/internal/hsm/hsmproto"
)

// FuzzStranger sends arbitrary data to the client port without a login. The HSM must continue to serve clients, with
// unchanged users, keys and quorum.
func FuzzStranger(f *testing.F) {
	p := newCluster(f, 1, "cu").hsms[0]
	client := p.client()
	var before hsmproto.ListUsersReply
	client.must(hsmproto.OpListUsers, hsmproto.Empty{}, &before)
	for op, message := range map[hsmproto.Op]any{
		hsmproto.OpInfo: hsmproto.Empty{}, hsmproto.OpListUsers: hsmproto.Empty{}, hsmproto.OpLogout: hsmproto.Empty{}, hsmproto.OpConfirm: hsmproto.Empty{},
		hsmproto.OpActivate:       hsmproto.ActivateRequest{Password: []byte(userPassword)},
		hsmproto.OpLogin:          hsmproto.LoginRequest{User: "nobody", Role: hsmproto.RoleAdmin, Password: []byte("x"), Client: make([]byte, 32)},
		hsmproto.OpDeleteUser:     hsmproto.UserRequest{User: "cu", Role: hsmproto.RoleCryptoUser},
		hsmproto.OpChangePassword: hsmproto.UserRequest{User: "cu", Role: hsmproto.RoleCryptoUser, Password: []byte(userPassword)},
		hsmproto.OpGenerateKey:    hsmproto.GenerateKeyRequest{Label: "key", Length: 32},
		hsmproto.OpFindKeys:       hsmproto.FindKeysRequest{Attributes: map[string]bool{"encrypt": true}},
		hsmproto.OpGeneratePair:   hsmproto.GeneratePairRequest{Curve: "P-256", Private: hsmproto.NewKey{Label: "key"}},
		hsmproto.OpGenerateSecret: hsmproto.GenerateSecretRequest{Type: hsmproto.TypeGeneric, Length: 32},
		hsmproto.OpImportKey:      hsmproto.ImportKeyRequest{Class: hsmproto.ClassSecret, Type: hsmproto.TypeAES, Material: make([]byte, 32)},
		hsmproto.OpWrapKey:        hsmproto.WrapKeyRequest{Reference: 1, Wrapping: hsmproto.Wrapping{With: 2, Mechanism: hsmproto.MechanismAESWrap}},
		hsmproto.OpUnwrapKey:      hsmproto.UnwrapKeyRequest{Wrapped: make([]byte, 40), Class: hsmproto.ClassSecret, Type: hsmproto.TypeAES},
		hsmproto.OpChangeKey:      hsmproto.ChangeKeyRequest{Reference: 1, Set: map[string]bool{"sign": true}},
		hsmproto.OpShareKey:       hsmproto.ShareKeyRequest{Reference: 1, User: "cu", Shared: true},
		hsmproto.OpSign:           hsmproto.CryptRequest{Reference: 1, Mechanism: hsmproto.MechanismECDSA, Data: make([]byte, 32)},
		hsmproto.OpCopyKey:        hsmproto.CopyKeyRequest{Reference: 1, Key: hsmproto.NewKey{ID: []byte("id")}},
		hsmproto.OpDeriveKey:      hsmproto.DeriveKeyRequest{Reference: 1, Type: hsmproto.TypeAES, Length: 32},
		hsmproto.OpVerify:         hsmproto.CryptRequest{Reference: 1, Mechanism: hsmproto.MechanismAESCMAC, AAD: []byte("mac"), Data: []byte("x")},
		hsmproto.OpKeyApprovers:   hsmproto.KeyApproversRequest{After: 1},
		hsmproto.OpExportKey:      hsmproto.ExportKeyRequest{Reference: 1},
		hsmproto.OpInsertKey:      hsmproto.InsertKeyRequest{Record: make([]byte, 64)},
		hsmproto.OpDeleteKey:      hsmproto.DeleteKeyRequest{Reference: 1},
		hsmproto.OpIssueIV:        hsmproto.CryptRequest{Reference: 1},
		hsmproto.OpEncrypt:        hsmproto.CryptRequest{Reference: 1, Mechanism: hsmproto.MechanismAESGCM, Data: []byte("x")},
		hsmproto.OpRandom:         hsmproto.RandomRequest{Length: 32},
	} {
		frame, err := hsmproto.AppendMessage(nil, 1, op, message)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(frame)
	}
	for _, q := range append(quorumRequests(), request{hsmproto.OpQuorum, hsmproto.Empty{}}, request{hsmproto.OpListTokens, hsmproto.Empty{}}) {
		frame, err := hsmproto.AppendMessage(nil, 1, q.op, q.message)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(frame)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := tls.Dial("tcp", net.JoinHostPort(p.config.Address, strconv.Itoa(hsmproto.ClientPort)), &tls.Config{InsecureSkipVerify: true})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if err := c.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
			t.Fatal(err)
		}
		_, _ = c.Write(data) // the HSM may close the connection before it has read everything
		_ = c.CloseWrite()
		_, _ = io.Copy(io.Discard, c)
		var after hsmproto.ListUsersReply
		if err := client.call(hsmproto.OpListUsers, hsmproto.Empty{}, &after); err != nil {
			t.Fatal(err)
		}
		var settings hsmproto.QuorumReply
		if err := client.call(hsmproto.OpQuorum, hsmproto.Empty{}, &settings); err != nil || !reflect.DeepEqual(settings, hsmproto.NoQuorum()) {
			t.Fatalf("the quorum is %+v, %v", settings, err)
		}
		if s, err := p.status(); err != nil || s.Keys != 0 || !reflect.DeepEqual(after, before) {
			t.Fatalf("the HSM is %+v with %+v, %v; before it had %+v", s, after, err, before)
		}
	})
}
