package backup

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	trailtypes "github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/secret"
	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/operator"
	"keyward/internal/provision"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/life"
)

func (s *site) kms() *kms.Client { return kms.NewFromConfig(s.client) }

func (s *site) call(operation string, in, out any) {
	s.t.Helper()
	must.Do(s.t, operatorclient.New(s.client).Call(s.t.Context(), operation, in, out))
}

// state returns "" for a key that does not exist.
func (s *site) state(key usedKey) types.KeyState {
	out, err := s.kms().DescribeKey(s.t.Context(), &kms.DescribeKeyInput{KeyId: &key.id})
	if _, missing := errors.AsType[*types.NotFoundException](err); missing {
		return ""
	}
	return must.Value(out, err)(s.t).KeyMetadata.KeyState
}

func (s *site) advanceDays(days int64) {
	s.call("AdvanceClock", &operator.AdvanceClockInput{Seconds: new(days * 24 * 60 * 60)}, nil)
}

func (s *site) deleteKeys(all ...usedKey) {
	s.t.Helper()
	for _, key := range all {
		in := &kms.ScheduleKeyDeletionInput{KeyId: &key.id, PendingWindowInDays: new(int32(7))}
		must.Value(s.kms().ScheduleKeyDeletion(s.t.Context(), in))(s.t)
	}

	s.advanceDays(8)
	for _, key := range all {
		wait.For(s.t, "the deletion", func() bool { return s.state(key) == "" })
	}
}

// rotate returns a ciphertext under new key material.
func (s *site) rotate(key usedKey) usedKey {
	s.t.Helper()
	ctx := s.t.Context()
	encrypt := func() []byte {
		return must.Value(s.kms().Encrypt(ctx, &kms.EncryptInput{KeyId: &key.id, Plaintext: []byte("a")}))(s.t).CiphertextBlob
	}

	const headerSize = 40 // with the frame
	earlier := encrypt()[:headerSize]
	must.Value(s.kms().RotateKeyOnDemand(ctx, &kms.RotateKeyOnDemandInput{KeyId: &key.id}))(s.t)
	wait.For(s.t, "the rotation", func() bool { return !bytes.HasPrefix(encrypt(), earlier) })
	return usedKey{key.id, encrypt()}
}

func (s *site) rotateRootKey() {
	var begun operator.RotateRootKeyOutput
	s.call("RotateRootKey", &operator.RotateRootKeyInput{}, &begun)

	wait.For(s.t, "the root key rotation", func() bool {
		var progress operator.GetRootKeyRotationOutput
		s.call("GetRootKeyRotation", &operator.GetRootKeyRotationInput{}, &progress)
		return *progress.Finished >= *begun.Secret
	})
}

// restoreTo stops the site, and starts a restore of one of its files.
func (s *site) restoreTo(file string) *site {
	s.t.Helper()
	s.stop()

	r := s.restoration(file)
	must.Value(Restore(s.t.Context(), r))(s.t)
	return s.startRestored(r)
}

// plan reads a file, and plans the return of its keys.
func (s *site) plan(job *KeyReturn, file string) (logins map[string]operator.HsmLogin, err error) {
	ctx := s.t.Context()
	if job.Call == nil {
		job.Call = operatorclient.New(s.client).Call
	}

	if err := job.Open(ctx, s.config); err != nil {
		return nil, err
	}
	read := job.Read
	if IsDirectory(file) {
		read = job.Search
	}
	if err := read(ctx, job.Source(file, nil)); err != nil {
		return nil, err
	}
	return job.Plan(ctx)
}

// tryReturn returns the outcomes by key ID.
func (s *site) tryReturn(job *KeyReturn, file string) (map[string]operator.ReturnedKey, error) {
	logins, err := s.plan(job, file)
	if err != nil {
		return nil, err
	}

	admins := make(map[string]HSMAdmin)
	for store, login := range logins {
		password := must.Value(os.ReadFile(provision.AdminPasswordFile(s.config.Data, login.TrustAnchor)))(s.t)
		admins[store] = HSMAdmin{Name: login.Admin, Password: secret.New(bytes.TrimSpace(password))}
	}

	outcomes := make(map[string]operator.ReturnedKey)
	return outcomes, job.Run(s.t.Context(), admins, func(c *Candidate) { outcomes[c.Key.ID] = c.Outcome })
}

func naming(all ...usedKey) *KeyReturn {
	job := new(KeyReturn)
	for _, key := range all {
		job.Names = append(job.Names, key.id)
	}
	return job
}

// mustReturn requires that no key has a problem.
func (s *site) mustReturn(job *KeyReturn, file string) map[string]operator.ReturnedKey {
	s.t.Helper()
	outcomes := must.Value(s.tryReturn(job, file))(s.t)

	for id, outcome := range outcomes {
		if outcome.Problem != "" {
			s.t.Fatalf("%s: %s", id, outcome.Problem)
		}
	}
	return outcomes
}

// wantReturned requires a disabled key that decrypts once it is enabled.
func (s *site) wantReturned(key usedKey) {
	s.t.Helper()
	if state := s.state(key); state != types.KeyStateDisabled {
		s.t.Fatalf("the key is %q", state)
	}

	must.Value(s.kms().EnableKey(s.t.Context(), &kms.EnableKeyInput{KeyId: &key.id}))(s.t)
	must.Do(s.t, s.decrypt(key))
}

// grantToNewUser returns the site as that user sees it.
func (s *site) grantToNewUser(name string, key usedKey) *site {
	s.t.Helper()
	ctx := s.t.Context()
	client := iam.NewFromConfig(s.client)

	user := must.Value(client.CreateUser(ctx, &iam.CreateUserInput{UserName: &name}))(s.t).User
	access := must.Value(client.CreateAccessKey(ctx, &iam.CreateAccessKeyInput{UserName: &name}))(s.t).AccessKey
	s.grant(key, *user.Arn, nil)

	asUser := *s
	asUser.client.Credentials = credentials.NewStaticCredentialsProvider(*access.AccessKeyId, *access.SecretAccessKey, "")
	must.Do(s.t, asUser.decrypt(key))
	return &asUser
}

func (s *site) grant(key usedKey, grantee string, constraints *types.GrantConstraints) {
	s.t.Helper()
	must.Value(s.kms().CreateGrant(s.t.Context(), &kms.CreateGrantInput{
		KeyId: &key.id, GranteePrincipal: &grantee, Constraints: constraints,
		Operations: []types.GrantOperation{types.GrantOperationDecrypt},
	}))(s.t)
}

func (s *site) grantIDs(key usedKey) (ids []string) {
	for pages := kms.NewListGrantsPaginator(s.kms(), &kms.ListGrantsInput{KeyId: &key.id}); pages.HasMorePages(); {
		for _, g := range must.Value(pages.NextPage(s.t.Context()))(s.t).Grants {
			ids = append(ids, *g.GrantId)
		}
	}
	return ids
}

const testAccountRoot = "arn:aws:iam::" + installation.DefaultAccount + ":root"

func TestDeletedKeyReturns(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	ctx := t.Context()

	key := s.createKeyWith(&kms.CreateKeyInput{Tags: []types.Tag{{TagKey: new("team"), TagValue: new("billing")}}})
	s.createAlias(key)
	must.Get(s.kms().CreateAlias(ctx, &kms.CreateAliasInput{AliasName: new("alias/free"), TargetKeyId: &key.id}))
	for range 20 { // with fewer, the cache lists all grantees
		s.grant(key, testAccountRoot, &types.GrantConstraints{EncryptionContextEquals: map[string]string{"a": "b"}})
	}
	saved := s.grantToNewUser("saved", key)
	file := s.backUp()

	unsaved := s.grantToNewUser("unsaved", key)
	s.deleteKeys(key)
	successor := s.createKey()
	s.createAlias(successor)
	s.rotateRootKey()

	if _, err := s.tryReturn(naming(), file); !errors.Is(err, ErrNeedsKeys) {
		t.Errorf("without a restore and without keys: %v", err)
	}
	if must.Value(s.plan(naming(key), file))(t); s.state(key) != "" {
		t.Fatal("the plan has added the key")
	}

	outcome := s.mustReturn(naming(key), file)[key.id]
	if !slices.Equal(outcome.TakenAliases, []string{"alias/billing"}) || s.state(usedKey{id: "alias/free"}) == "" {
		t.Errorf("the aliases: %+v", outcome)
	}
	if s.state(usedKey{id: "alias/billing"}) != types.KeyStateEnabled {
		t.Error("the successor has lost its alias")
	}
	if tags := must.Get(s.kms().ListResourceTags(ctx, &kms.ListResourceTagsInput{KeyId: &key.id})).Tags; len(tags) != 1 {
		t.Errorf("the tags: %v", tags)
	}

	s.wantReturned(key)
	must.Do(t, saved.decrypt(key))
	if unsaved.decrypt(key) == nil {
		t.Error("a grant that is not in the backup applies")
	}

	// A repetition respects the operator's changes.
	grants := s.grantIDs(key)
	must.Get(s.kms().RevokeGrant(ctx, &kms.RevokeGrantInput{KeyId: &key.id, GrantId: &grants[0]}))
	if again := s.mustReturn(naming(key), file)[key.id]; again.Changes() || len(s.grantIDs(key)) != len(grants)-1 {
		t.Errorf("the repetition changes the key: %+v", again)
	}

	events := must.Get(cloudtrail.NewFromConfig(s.client).LookupEvents(ctx, &cloudtrail.LookupEventsInput{
		LookupAttributes: []trailtypes.LookupAttribute{{AttributeKey: "EventName", AttributeValue: new("RestoreKey")}},
	})).Events
	if len(events) != 1 || !strings.Contains(*events[0].CloudTrailEvent, key.id) {
		t.Errorf("there are %d events instead of one for the key", len(events))
	}
}

func TestStrandedKeysReturn(t *testing.T) {
	t.Parallel()
	original := startSite(t)

	rotating, erased := original.createKey(), original.createKey()
	oldest := original.backUp()
	original.deleteKeys(erased)
	earlier := original.backUp()

	created, unwanted := original.createKey(), original.createKey()
	rotatedThere := original.rotate(rotating)
	original.grantToNewUser("intruder", rotating)
	original.rotateRootKey()
	later := original.backUp()

	s := original.restoreTo(earlier)
	rotatedHere := s.rotate(rotating)

	job := naming()
	if s.mustReturn(job, oldest); s.state(erased) != "" || len(job.Older) != 1 {
		t.Errorf("a key that was deleted before the restored backup is %q; older: %v", s.state(erased), job.Older)
	}

	s.mustReturn(naming(), later)
	s.wantReturned(created)
	must.Do(t, s.decrypt(rotating), s.decrypt(rotatedThere), s.decrypt(rotatedHere))

	if len(s.grantIDs(rotating)) > 0 {
		t.Error("the existing key has gained a grant")
	}

	s.deleteKeys(unwanted)
	if outcome := s.mustReturn(naming(), later)[unwanted.id]; outcome.Skipped != life.SkippedAsDeleted || s.state(unwanted) != "" {
		t.Errorf("a key that was deleted here: %+v", outcome)
	}
	s.mustReturn(naming(unwanted), later)
	s.wantReturned(unwanted)
}

func TestRestoreByEarlierReleaseHasNoDate(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	file := s.backUp()
	s = s.restoreTo(file)
	s.stop()

	// 0.9.0 changes only the name of the restore.
	i := must.Value(installation.Open(t.Context(), s.config, installation.Options{Mode: installation.Change}))(t)
	must.Do(t, i.DB.PutSetting(t.Context(), installation.RestoreSetting, []byte("another")), i.Close())

	job := naming()
	if must.Do(t, job.Open(t.Context(), s.config)); !errors.Is(job.NeedsKeys, ErrNeedsKeys) {
		t.Errorf("got %v, want %v", job.NeedsKeys, ErrNeedsKeys)
	}
}

func TestKeysReturnOnlyToTheirInstallation(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	empty := s.backUp()
	key := s.createKey()
	file := s.backUp()

	unrelated := newSite(t)
	unrelated.config.SealConfig = s.config.SealConfig
	if _, err := unrelated.start().tryReturn(naming(key), file); !errors.Is(err, ErrUnrelated) {
		t.Errorf("an unrelated installation with the same seal: %v", err)
	}

	// The data is the original's, but the endpoint is that of a copy.
	r := s.restoration(empty)
	must.Value(Restore(t.Context(), r))(t)
	copied := s.startRestored(r)

	job := naming(key)
	job.Call = operatorclient.New(copied.client).Call
	if _, err := s.tryReturn(job, file); err == nil || copied.state(key) != "" {
		t.Errorf("the key has returned to another installation than the specified one: %v", err)
	}

	// Somebody has stolen the root key before a rotation.
	stolen := naming(key)
	must.Value(copied.plan(stolen, file))(t)
	copied.rotateRootKey()
	if err := stolen.Run(t.Context(), nil, func(*Candidate) {}); err == nil || copied.state(key) != "" {
		t.Errorf("an earlier root key can add keys: %v", err)
	}
}

func TestUnusableKeysDoNotReturn(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	ctx := t.Context()
	earlier := s.backUp()

	// This key's only administrator is not in the earlier backup.
	locked := s.createKey()
	s.grantToNewUser("successor", locked)
	policy := fmt.Sprintf(`{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "kms:*", "Resource": "*",
		"Principal": {"AWS": "arn:aws:iam::%s:user/successor"}}]}`, installation.DefaultAccount)
	must.Get(s.kms().PutKeyPolicy(ctx, &kms.PutKeyPolicyInput{
		KeyId: &locked.id, Policy: &policy, BypassPolicyLockoutSafetyCheck: true,
	}))

	var account operator.CreateAccountOutput
	s.call("CreateAccount", &operator.CreateAccountInput{AccountId: new("444455556666")}, &account)
	tenant := *s
	tenant.client.Credentials = credentials.NewStaticCredentialsProvider(*account.AccessKey.AccessKeyId, *account.AccessKey.SecretAccessKey, "")
	homeless := tenant.createKey()

	tampered := s.createKey()
	s.edit(`UPDATE kms_key SET description = 'changed' WHERE id = ?`, tampered.id)
	later := must.Value(Write(ctx, s.request()))(t).Path

	s = s.restoreTo(earlier)
	outcomes := must.Value(s.tryReturn(naming(), later))(t)
	for name, key := range map[string]usedKey{"locked": locked, "homeless": homeless, "tampered": tampered} {
		if outcome := outcomes[key.id]; outcome.Problem == "" || outcome.Added || outcome.Locked != (name == "locked") {
			t.Errorf("%s: %+v", name, outcome)
		}
	}

	job := &KeyReturn{DefaultPolicy: true}
	if must.Value(s.tryReturn(job, later))(t); s.state(tampered) != "" {
		t.Error("an unverified record returns without being named")
	}

	job = naming(locked, tampered)
	job.DefaultPolicy = true
	s.mustReturn(job, later)

	s.wantReturned(locked)
	s.wantReturned(tampered)
	if grants := s.grantIDs(locked); len(grants) > 0 {
		t.Errorf("with the default policy, the key has the grants %v", grants)
	}
}

func TestReturnTestsTheKeyMaterial(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	key := s.createKey()
	file := s.backUp()

	s.stop()
	i := must.Value(installation.Open(t.Context(), s.config, installation.Options{Mode: installation.Change}))(t)
	k := must.Value(i.DB.KMS().WithID(t.Context(), key.id))(t)[0]
	k.Material.Wrapped[len(k.Material.Wrapped)-1] ^= 1
	must.Do(t, i.DB.KMS().Change(t.Context(), nil, func(tx keys.Tx) error { return tx.UpdateKey(k) }), i.Close())

	if outcome := must.Value(s.start().tryReturn(naming(key), file))(t)[key.id]; outcome.Problem == "" {
		t.Errorf("corrupted key material passes: %+v", outcome)
	}
}

func TestInterruptedReturnGetsAllGrants(t *testing.T) {
	t.Parallel()
	const grants = 200 // three parts

	s := startSite(t)
	earlier := s.backUp()
	key := s.createKey()

	large := map[string]string{"name": strings.Repeat("<", 350)} // JSON takes six bytes for each
	for range grants {
		s.grant(key, testAccountRoot, &types.GrantConstraints{EncryptionContextSubset: large})
	}
	later := s.backUp()
	s = s.restoreTo(earlier)

	calls := 0
	interrupted := naming()
	interrupted.Call = func(ctx context.Context, operation string, in, out any) error {
		if calls++; calls > 2 { // the plan and the first part
			return context.Canceled
		}
		return operatorclient.New(s.client).Call(ctx, operation, in, out)
	}
	if _, err := s.tryReturn(interrupted, later); !errors.Is(err, context.Canceled) {
		t.Fatalf("the grants fit into one call: %v", err)
	}

	revoked := s.grantIDs(key)[0]
	must.Get(s.kms().RevokeGrant(t.Context(), &kms.RevokeGrantInput{KeyId: &key.id, GrantId: &revoked}))

	s.mustReturn(naming(), later)
	if ids := s.grantIDs(key); len(ids) != grants-1 || slices.Contains(ids, revoked) {
		t.Errorf("the key has %d of %d grants, of which one was revoked", len(ids), grants)
	}
}

func (s *site) createImportedKey(validTo *time.Time) usedKey {
	s.t.Helper()
	created := must.Get(s.kms().CreateKey(s.t.Context(), &kms.CreateKeyInput{Origin: types.OriginTypeExternal}))
	return s.importMaterial(created.KeyMetadata.KeyId, validTo)
}

func (s *site) importMaterial(id *string, validTo *time.Time) usedKey {
	s.t.Helper()
	ctx := s.t.Context()

	parameters := must.Get(s.kms().GetParametersForImport(ctx, &kms.GetParametersForImportInput{
		KeyId: id, WrappingAlgorithm: types.AlgorithmSpecRsaesOaepSha256, WrappingKeySpec: types.WrappingKeySpecRsa2048,
	}))

	public := must.Get(x509.ParsePKIXPublicKey(parameters.PublicKey)).(*rsa.PublicKey)
	in := &kms.ImportKeyMaterialInput{
		KeyId: id, ImportToken: parameters.ImportToken, ExpirationModel: types.ExpirationModelTypeKeyMaterialDoesNotExpire,
		EncryptedKeyMaterial: must.Get(rsa.EncryptOAEP(sha256.New(), rand.Reader, public, make([]byte, 32), nil)),
	}
	if in.ValidTo = validTo; validTo != nil {
		in.ExpirationModel = types.ExpirationModelTypeKeyMaterialExpires
	}
	must.Value(s.kms().ImportKeyMaterial(ctx, in))(s.t)

	return usedKey{*id, must.Get(s.kms().Encrypt(ctx, &kms.EncryptInput{KeyId: id, Plaintext: []byte("a")})).CiphertextBlob}
}

func TestImportedAndRelatedKeysReturn(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	ctx := t.Context()

	primary := s.createKeyWith(&kms.CreateKeyInput{MultiRegion: new(true)})
	emptied := s.createImportedKey(nil)
	earlier := s.backUp()

	must.Get(s.kms().ReplicateKey(ctx, &kms.ReplicateKeyInput{KeyId: &primary.id, ReplicaRegion: new("eu-west-1")}))
	rotated := s.rotate(primary)
	must.Get(s.kms().UpdatePrimaryRegion(ctx, &kms.UpdatePrimaryRegionInput{KeyId: &primary.id, PrimaryRegion: new("eu-west-1")}))
	lasting, expiring := s.createImportedKey(nil), s.createImportedKey(new(time.Now().Add(time.Hour)))
	later := s.backUp()

	s = s.restoreTo(earlier)
	must.Get(s.kms().DeleteImportedKeyMaterial(ctx, &kms.DeleteImportedKeyMaterialInput{KeyId: &emptied.id}))
	s.advanceDays(1)

	outcomes := must.Value(s.tryReturn(naming(), later))(t)
	s.wantReturned(lasting)
	if outcomes[expiring.id].Problem == "" || s.state(expiring) != types.KeyStatePendingImport {
		t.Errorf("expired key material: %+v", outcomes[expiring.id])
	}
	if outcome := outcomes[emptied.id]; outcome.Problem != "" || s.state(emptied) != types.KeyStatePendingImport {
		t.Errorf("key material that was deleted here: %+v", outcome)
	}
	s.mustReturn(naming(emptied), later)
	s.wantReturned(emptied)

	abroad := *s
	abroad.client.Region = "eu-west-1"
	abroad.wantReturned(rotated)
	must.Do(t, s.decrypt(rotated))

	replica := must.Get(abroad.kms().DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: &primary.id})).KeyMetadata
	if role := replica.MultiRegionConfiguration.MultiRegionKeyType; role != types.MultiRegionKeyTypeReplica {
		t.Errorf("the returned key is a %s key", role)
	}
}

// The later of two imports decides whether key material has expired.
func TestReturnOfRenewedImports(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	soon := time.Now().AddDate(0, 0, 3)

	extended, shortened := s.createImportedKey(&soon), s.createImportedKey(nil)
	earlier := s.backUp()
	s.advanceDays(1)
	s.importMaterial(&extended.id, nil)
	later := s.backUp()

	s = s.restoreTo(earlier)
	s.advanceDays(2)
	s.importMaterial(&shortened.id, &soon)
	s.advanceDays(2)
	wait.For(t, "the expirations", func() bool {
		return s.state(extended) == types.KeyStatePendingImport && s.state(shortened) == types.KeyStatePendingImport
	})

	outcomes := must.Value(s.tryReturn(naming(extended, shortened), later))(t)
	s.wantReturned(extended)
	if outcomes[shortened.id].Problem == "" || s.state(shortened) != types.KeyStatePendingImport {
		t.Errorf("key material that has expired here: %+v", outcomes[shortened.id])
	}
}

func TestHSMKeysReturn(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.hsms = true
	s.start()
	earlier := s.backUp()

	key := s.createHSMKey()
	s.rotateRootKey() // also replaces the shares of cluster backups
	later := s.backUp()

	s = s.restoreTo(earlier)
	wait.For(t, "the key store", func() bool {
		stores := must.Get(s.kms().DescribeCustomKeyStores(t.Context(), nil)).CustomKeyStores
		_, err := s.kms().GenerateRandom(t.Context(), &kms.GenerateRandomInput{
			CustomKeyStoreId: stores[0].CustomKeyStoreId, NumberOfBytes: new(int32(1)),
		})
		return err == nil
	})

	// Without the key material, the record stays out too.
	job := naming()
	logins := must.Value(s.plan(job, later))(t)
	store := job.Candidates[0].Key.StoreID

	wrong := map[string]HSMAdmin{store: {Name: logins[store].Admin, Password: secret.FromString("incorrect")}}
	for _, admins := range []map[string]HSMAdmin{wrong, nil} {
		job := naming()
		must.Value(s.plan(job, later))(t)
		job.Candidates = slices.Repeat(job.Candidates, keysPerCall+1)

		call, attempts := job.Call, 0
		job.Call = func(ctx context.Context, operation string, in, out any) error {
			if in.(*operator.ReturnKeysInput).Password != nil {
				attempts++
			}
			return call(ctx, operation, in, out)
		}
		must.Do(t, job.Run(t.Context(), admins, func(*Candidate) {}))

		if attempts > 1 {
			t.Errorf("a wrong password was tried %d times, and five lock the admin", attempts)
		}
		if job.Candidates[0].Outcome.Problem == "" || s.state(key) != "" {
			t.Fatalf("with %d wrong passwords, the key is %q", len(admins), s.state(key))
		}
	}

	s.mustReturn(naming(), later)
	s.wantReturned(key)

	// Each deletion leaves a discard and a tombstone.
	for range 2 {
		s.deleteKeys(key)
		s.mustReturn(naming(key), later)
		s.wantReturned(key)
	}

	must.Get(s.kms().DisconnectCustomKeyStore(t.Context(), &kms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: &store}))
	if outcome := must.Value(s.tryReturn(naming(key), later))(t)[key.id]; outcome.Problem == "" {
		t.Errorf("a key counts as tested in a disconnected key store: %+v", outcome)
	}
}

func TestChoiceOfStrandedBackup(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	earlier := copyFile(t, s.backUp(), filepath.Join(t.TempDir(), "earlier.kwb"))
	s.createKey()
	later := s.backUp()

	s = s.restoreTo(earlier)
	s.backUp()

	job := naming()
	must.Do(t, job.Open(t.Context(), s.config))
	listing := must.Value(ListDirectory(t.Context(), job.Source(s.to, nil)))(t)
	if file, ok := job.Choice(listing); !ok || file.Path != later {
		t.Errorf("the choice is %q, want %s", file.Path, later)
	}
}
