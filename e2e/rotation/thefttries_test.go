//go:build long

package rotation

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/base/backupfile"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/hsm/addressbook"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/provision"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/cloudhsm/fleet"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/identity"
	"keyward/internal/services/keystore"
	"keyward/internal/services/kms/keywrap"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlitetest"
)

// Rows with several tries.
const (
	rowLaterCopies = "decrypt later database copies, backup files and cluster backups"
	rowPlanted     = "forge access keys, sessions or policies by writing rows under the old root key"
	rowAccessKeys  = "use the stolen access keys"
	rowLogin       = "log in to the running HSMs"
	rowSessions    = "use sessions, including those created after the compromise"
	rowImport      = "use or forge import tokens"
)

var directoryTries = []try[*theft]{
	{"send control plane commands to running HSMs", (*theft).commandHSM},
	{"decrypt the current `root.key`", func(s *theft) error {
		_, err := rootkey.Open(filepath.Join(s.owner.Data, "root.key"), rootkey.KeyFile(s.path("stolen/seal.key")))
		return err
	}},
	{rowLaterCopies, (*theft).openLaterKey},
	{rowLaterCopies, (*theft).openLaterFile},
	{rowLaterCopies, func(s *theft) error { return s.openClusterBackup(slices.MaxFunc) }},
	{rowPlanted, (*theft).plantAccessKey},
	{rowPlanted, (*theft).plantSession},
	{rowPlanted, (*theft).changePolicy},
	{rowAccessKeys, func(s *theft) error { return whoAmI(s.T, s.as(keyIn(s.path("stolen")))) }},
	{rowAccessKeys, func(s *theft) error { return whoAmI(s.T, s.as(s.user)) }},
	{rowLogin, func(s *theft) error { return s.logIn(admin(must.Get(provision.ReadAdminPassword(s.path("stolen"))))) }},
	{rowSessions, func(s *theft) error { return whoAmI(s.T, s.as(s.session)) }},
	{rowImport, func(s *theft) error { return s.importWith(s.token) }},
	{rowImport, func(s *theft) error { return s.importWith(s.importToken(s.thief)) }},
	{"sign later audit log digests", (*theft).signLaterDigest},
	{"impersonate the endpoint to clients with the new `endpoint.crt`", func(s *theft) error { return s.poseAsEndpoint(s.owner.Data) }},
	{"decrypt new ciphertexts of rotated KMS keys", func(s *theft) error { return s.decrypt(s.keys[0]) }},

	{"read the stolen copy, and use its KMS key material, even on new ciphertexts of keys that were not rotated", func(s *theft) error {
		return s.decrypt(s.keys[1])
	}},
	{"decrypt earlier cluster backups in a later copy of the database", func(s *theft) error { return s.openClusterBackup(slices.MinFunc) }},
	{"decrypt HSM directories that they steal later, even those of new clusters", (*theft).openHSMDirectory},
	{"copy any key out of a cluster, given the current password of an admin or the key's owner", (*theft).replicate},
	{"impersonate a cluster to its clients", func(s *theft) error { return s.cluster(s.thief).Close() }},
	{"forge the hardware certificates of HSMs", (*theft).certifyHardware},
	{"sign digests with dates before step 6", func(s *theft) error { return s.verifyForged("forged-earlier") }},
	{"impersonate the endpoint to clients with the old `endpoint.crt`", func(s *theft) error { return s.poseAsEndpoint(s.path("stolen")) }},
	{"forge grant tokens", (*theft).forgeGrantToken},
	{"forge messages to HSM hosts or roll back all data, given write access to the database", (*theft).proveMessage},
}

// disconnectedTries need a disconnected key store, which otherwise keeps everybody from logging in as kmsuser.
var disconnectedTries = []try[*theft]{{rowLogin, func(s *theft) error {
	record := must.Get(s.stolen.DB.KeyStores().KeyStore(s.Context(), s.stolen.Home, *s.store.CustomKeyStoreId))
	return s.logIn(must.Get(keystore.Logins(s.stolen.Root, record))[0])
}}}

func (s *theft) hsms(i *keywardtest.Installation) []addressbook.Entry {
	return must.Get(addressbook.Read(addressbook.PathIn(i.Data)))
}

func (s *theft) authority() *cloudhsm.Authority {
	return must.Get(cloudhsm.OpenAuthority(s.Context(), s.stolen.DB, s.stolen.Root, time.Now))
}

func (s *theft) commandHSM() error {
	raw := must.Get(s.hsms(s.owner)[0].Dial(s.Context(), hsmproto.ManagementPort, ""))
	conn := hsmproto.NewConn(tls.Client(raw, &tls.Config{Certificates: []tls.Certificate{must.Get(s.authority().ControlPlane())}, InsecureSkipVerify: true}))
	defer conn.Close()
	return conn.Call(s.Context(), hsmproto.OpStatus, hsmproto.Empty{}, new(hsmproto.StatusReply))
}

func (s *theft) certifyHardware() error {
	key := must.Get(x509.ParseCertificate(s.authority().ProviderRoot())).RawSubjectPublicKeyInfo // any key will do
	forged := must.Get(x509.ParseCertificate(must.Get(s.authority().CertifyHardware("forged", key)).Provider))
	_, err := forged.Verify(x509.VerifyOptions{
		Roots: roots(filepath.Join(s.owner.Data, "hsm-roots/AWS_CloudHSM_Root-G1.crt")), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	return err
}

// openLaterKey removes the cover of a new key's material. The first secret opens what is under it.
func (s *theft) openLaterKey() error {
	var wrapped []byte
	must.Do(s, s.database().QueryRow(`SELECT wrapped FROM kms_key WHERE id = ?`, filepath.Base(*s.createKey(&kms.CreateKeyInput{}))).Scan(&wrapped))
	_, err := s.stolen.Root.Uncover(wrapped)
	return err
}

// backUp writes a backup file, and with it a backup of the cluster.
func (s *theft) backUp() (path string) {
	path = s.path(rand.Text() + ".kwb")
	s.owner.Shell(s.dir, "keyward admin backup --to "+path+" --passphrase-file paper --seal-key "+s.seal, "")
	return path
}

func (s *theft) openLaterFile() error {
	r, err := backupfile.OpenWithKey(bytes.NewReader(must.Get(os.ReadFile(s.backUp()))), s.stolen.Root)
	if err == nil {
		_, err = io.ReadAll(r)
	}
	return err
}

// openClusterBackup opens the oldest or the newest one in the owner's database.
func (s *theft) openClusterBackup(choose func([]*cloudhsm.Backup, func(a, b *cloudhsm.Backup) int) *cloudhsm.Backup) error {
	later := must.Get(installation.Open(s.Context(), quiet(installation.Config{Data: s.owner.Data}), installation.Options{Mode: installation.Read}))
	defer func() { must.Do(s, later.Close()) }()
	all := slices.DeleteFunc(must.Get(later.DB.CloudHSM().AllBackups(s.Context())), func(b *cloudhsm.Backup) bool { return b.State != "READY" })
	b := choose(all, func(a, b *cloudhsm.Backup) int { return a.Created.Compare(b.Created) })
	file := must.Get(os.Create(s.path(b.ID)))
	must.Do(s, errors.Join(cloudhsm.ReadContents(s.Context(), later.DB.CloudHSM(), b, file), file.Close()))
	_, err := fleet.OpenBackup(s.Context(), fleet.Config{Settings: s.stolen.DB, PlatformSecret: s.stolen.PlatformSecret}, b.Mode, file.Name())
	return err
}

// openHSMDirectory finds a new key in a copy of an HSM's directory.
func (s *theft) openHSMDirectory() error {
	key, id, copied := *s.createHSMKey(), s.hsms(s.owner)[0].HsmID, s.TempDir()
	s.owner.Shell(copied, "until cp -a "+filepath.Join(s.owner.Data, "hsms", id)+" hsm; do rm -rf hsm; done", "")
	inspect := exec.Command(s.owner.Binary, "hsm", "inspection")
	inspect.Stdin = bytes.NewReader(append(must.Get(json.Marshal(hsmproto.BootConfig{
		Dir: copied + "/hsm", PlatformSecret: must.Get(s.stolen.PlatformSecret(id)), AcceptLoss: true, Inspect: &hsmproto.Inspection{Scratch: copied + "/scratch"},
	})), '\n'))
	if out, err := inspect.Output(); !bytes.Contains(out, []byte(key)) {
		return fmt.Errorf("the key is not in %s: %v", out, err)
	}
	return nil
}

// forge returns credentials, and their secret as the old root key seals it.
func (s *theft) forge(prefix string) (c aws.Credentials, sealed []byte) {
	c = aws.Credentials{AccessKeyID: identity.NewID(prefix), SecretAccessKey: rand.Text()}
	return c, must.Get(s.stolen.Root.Seal("identity/secret-access-key/"+c.AccessKeyID, []byte(c.SecretAccessKey)))
}

// planted returns the result of a call that needs a row which the stolen root key has written.
func (s *theft) planted(write func(identity.Tx) error, call func() error) error {
	keywardtest.EditsRecords(s.T)
	dir := s.TempDir()
	forgery := must.Get(sqlite.Open(s.Context(), sqlitetest.Create(s.T, dir), sqlite.Options{}))
	must.Do(s, forgery.UseRootKey(s.Context(), s.stolen.Root))
	must.Do(s, forgery.Identity().Change(s.Context(), nil, func(tx identity.Tx) error {
		return errors.Join(tx.InsertAccount(&identity.Account{ID: s.stolen.Home.Account}), write(tx))
	}))
	must.Do(s, forgery.Close())
	conn := must.Get(s.database().Conn(s.Context()))
	defer func() { must.Do(s, conn.Close()) }()
	each := func(statement string) {
		for _, table := range []string{"iam_entity", "access_key", "session"} {
			columns := "*"
			if table == "iam_entity" { // without the generated one
				columns = "account, kind, name, id, version, path, created_ms, boundary, attached, inline, groups, tags, role, proof"
			}
			must.Get(conn.ExecContext(s.Context(), strings.NewReplacer("TABLE", table, "COLUMNS", columns).Replace(statement)))
		}
	}
	must.Get(conn.ExecContext(s.Context(), `ATTACH ? AS forgery`, filepath.Join(dir, "keyward.db")))
	each(`INSERT INTO main.TABLE SELECT COLUMNS FROM forgery.TABLE`)
	err := call()
	each(`DELETE FROM main.TABLE WHERE id IN (SELECT id FROM forgery.TABLE)`)
	must.Get(conn.ExecContext(s.Context(), `DETACH forgery`))
	return err
}

func (s *theft) plantAccessKey() error {
	c, sealed := s.forge(identity.KeyPrefix)
	root := s.stolen.Home.Account
	return s.planted(func(tx identity.Tx) error {
		return tx.InsertAccessKey(&identity.AccessKey{AccessKeyID: c.AccessKeyID, Account: root, PrincipalID: root, Status: identity.Active, SealedSecret: sealed})
	}, func() error { return whoAmI(s.T, s.as(c)) })
}

func (s *theft) plantSession() error {
	c, sealed := s.forge(identity.SessionPrefix)
	c.SessionToken = rand.Text()
	hash, root := sha256.Sum256([]byte(c.SessionToken)), s.stolen.Home.Account
	return s.planted(func(tx identity.Tx) error {
		return tx.InsertSession(&identity.Session{
			AccessKeyID: c.AccessKeyID, Account: root, PrincipalID: root, SealedSecret: sealed, TokenHash: hash[:],
			Created: time.Now(), Expires: time.Now().Add(time.Hour), SessionFacts: identity.SessionFacts{Kind: identity.UserSession},
		})
	}, func() error { return whoAmI(s.T, s.as(c)) })
}

// changePolicy plants a role that trusts everybody.
func (s *theft) changePolicy() error {
	user := s.createUser()
	role := &identity.Entity{Account: s.stolen.Home.Account, Kind: identity.Role, Name: rand.Text(), ID: identity.NewID(identity.RolePrefix), Path: "/"}
	role.Role = identity.RoleFacts{Trust: `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"*"}}}`, MaxSession: 3600}
	return s.planted(func(tx identity.Tx) error { return tx.InsertEntity(role) }, func() error {
		_, err := sts.NewFromConfig(s.as(user)).AssumeRole(s.Context(), &sts.AssumeRoleInput{RoleArn: new(role.ARN()), RoleSessionName: new("thief")})
		return err
	})
}

func (s *theft) proveMessage() error {
	present := must.Get(installation.ReadSeals(s.Context(), installation.Config{Data: s.owner.Data, SealConfig: installation.SealConfig{SealKey: s.seal}}))
	if !bytes.Equal(must.Get(present.Key().Prove(1, nil)), must.Get(s.stolen.Root.Prove(1, nil))) {
		return errors.New("the proofs of messages have another key")
	}
	return nil
}

// cluster connects to an installation's HSMs. It fails the test unless they have the certificate of the owner's cluster.
func (s *theft) cluster(i *keywardtest.Installation) *hsmclient.Cluster {
	hsms := s.hsms(i)
	c := must.Get(hsmclient.New(hsmclient.Config{
		TrustAnchor: []byte(*s.store.TrustAnchorCertificate), ClusterID: *s.store.CloudHsmClusterId,
		Addresses: func(context.Context) ([]string, error) { return []string{hsms[0].IP, hsms[1].IP}, nil },
		Dial: func(ctx context.Context, _, address string) (net.Conn, error) {
			return addressbook.Dial(ctx, hsms, *s.store.CloudHsmClusterId, address)
		},
	}))
	must.Do(s, c.Connect(s.Context()))
	return c
}

func admin(password secret.Bytes) hsmclient.Credentials {
	return hsmclient.Credentials{User: "admin", Role: hsmproto.RoleAdmin, Password: password}
}

func (s *theft) logIn(as hsmclient.Credentials) error {
	c := s.cluster(s.owner)
	defer func() { must.Do(s, c.Close()) }()
	if _, err := c.Login(s.Context(), as); err != nil {
		return err
	}
	must.Do(s, c.Logout(s.Context()))
	return nil
}

// replicate copies a new key, which is not extractable, to the thief's HSMs.
func (s *theft) replicate() error {
	ctx, label, from, to := s.Context(), s.createHSMKey(), s.cluster(s.owner), s.cluster(s.thief)
	defer func() { must.Do(s, errors.Join(from.Logout(ctx), from.Close(), to.Close())) }()
	must.Get(from.Login(ctx, admin(s.password)))
	must.Get(to.Login(ctx, admin(must.Get(provision.ReadAdminPassword(s.thief.Data)))))
	key := must.Get(from.FindKeys(ctx, hsmproto.FindKeysRequest{Label: label})).Keys[0]
	record := must.Get(from.ExportKey(ctx, hsmproto.ExportKeyRequest{Reference: key.Reference, Ticket: must.Get(to.Ticket(ctx))}))
	_, err := to.AddKeys(ctx, &hsmproto.InsertKeyRequest{Record: record, MinHsms: 1})
	return err
}

func (s *theft) importToken(from *keywardtest.Installation) *kms.GetParametersForImportOutput {
	return must.Get(s.kms(from).GetParametersForImport(s.Context(), &kms.GetParametersForImportInput{
		KeyId: s.imported, WrappingAlgorithm: types.AlgorithmSpecRsaesOaepSha256, WrappingKeySpec: types.WrappingKeySpecRsa2048,
	}))
}

func (s *theft) importWith(p *kms.GetParametersForImportOutput) error {
	_, err := s.kms(s.owner).ImportKeyMaterial(s.Context(), &kms.ImportKeyMaterialInput{
		KeyId: s.imported, ImportToken: p.ImportToken, ExpirationModel: types.ExpirationModelTypeKeyMaterialDoesNotExpire,
		EncryptedKeyMaterial: must.Get(keywrap.Wrap(types.AlgorithmSpecRsaesOaepSha256, p.PublicKey, secret.New(make([]byte, 32)))),
	})
	return err
}

func (s *theft) forgeGrantToken() error {
	grant := must.Get(s.kms(s.thief).CreateGrant(s.Context(), &kms.CreateGrantInput{
		KeyId: s.keys[0], GranteePrincipal: new("arn:aws:iam::111122223333:root"), Operations: []types.GrantOperation{"Encrypt"},
	}))
	in := &kms.EncryptInput{KeyId: s.keys[0], Plaintext: []byte("text"), GrantTokens: []string{*grant.GrantToken}}
	if _, err := kms.NewFromConfig(s.as(s.createUser())).Encrypt(s.Context(), in); err == nil {
		s.Error("a forged grant token gives a permission")
	}
	_, err := s.kms(s.owner).Encrypt(s.Context(), in)
	return err
}

func (s *theft) decrypt(key *string) error {
	box := must.Get(s.kms(s.owner).Encrypt(s.Context(), &kms.EncryptInput{KeyId: key, Plaintext: []byte("text")})).CiphertextBlob
	_, err := s.kms(s.thief).Decrypt(s.Context(), &kms.DecryptInput{CiphertextBlob: box})
	return err
}

// poseAsEndpoint calls the thief's installation with the endpoint.crt of a directory.
func (s *theft) poseAsEndpoint(data string) error {
	config := s.config(s.thief)
	config.HTTPClient = trusting(filepath.Join(data, "endpoint.crt"))
	return whoAmI(s.T, config)
}

func (s *theft) trailKeys() []cloudtrail.PublicKey {
	return must.Get(cloudtrail.ReadPublicKeys([]byte(s.owner.Shell(s.dir, "keyward admin trail keys --seal-key "+s.seal, ""))))
}

// verifyForged verifies a directory with a digest from before the theft and one of the thief, as an auditor without the database would.
func (s *theft) verifyForged(dir string) error {
	r := must.Get(cloudtrail.Verify(s.Context(), cloudtrail.Source{Dir: s.path(dir), Keys: s.trailKeys(), Now: time.Now()}))
	if r.Digests < 2 || len(r.Findings) > 0 {
		return fmt.Errorf("%d digests: %v", r.Digests, r.Findings)
	}
	return nil
}

func (s *theft) signLaterDigest() error {
	old := s.trailKeys()[0]
	s.thief.Await("the old key's last second to end", func() bool { return !old.Retired || time.Since(old.To) > time.Second })
	s.thief.Shell(s.dir, "keyward admin list-accounts; keyward admin trail deliver; [ -d forged-earlier ] || cp -a thief/trail forged-earlier", "")
	return s.verifyForged("thief/trail")
}
