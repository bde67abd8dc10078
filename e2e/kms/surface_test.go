//go:build long

package kms

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/smithy-go"
	"github.com/google/go-cmp/cmp"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/must"
)

// responseRecorder is an HTTP client that keeps the last response body. The SDK does not show whether a member was absent or
// had its zero value, but other clients may depend on it.
type responseRecorder struct {
	last []byte
}

func (o *responseRecorder) Do(r *http.Request) (*http.Response, error) {
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	o.last, err = io.ReadAll(resp.Body)
	if closed := resp.Body.Close(); err == nil {
		err = closed
	}
	resp.Body = io.NopCloser(bytes.NewReader(o.last))
	return resp, err
}

// surface tests the KMS API of one installation.
type surface struct {
	*testing.T
	*kms.Client
	i        *keywardtest.Installation
	recorder *responseRecorder
	caller   string // "user/admin"
}

func (s surface) in(t *testing.T) surface { s.T = t; return s }

func (s surface) key(in *kms.CreateKeyInput) string {
	s.Helper()
	return *must.Value(s.CreateKey(s.Context(), in))(s).KeyMetadata.KeyId
}

func (s surface) arn(id string) string { return "arn:aws:kms:us-east-1:111122223333:key/" + id }

func (s surface) encrypt(key, text string, context map[string]string) []byte {
	s.Helper()
	return must.Value(s.Encrypt(s.Context(), &kms.EncryptInput{KeyId: &key, Plaintext: []byte(text), EncryptionContext: context}))(s).CiphertextBlob
}

func (s surface) decrypt(blob []byte, context map[string]string) (text, key string) {
	s.Helper()
	out := must.Value(s.Decrypt(s.Context(), &kms.DecryptInput{CiphertextBlob: blob, EncryptionContext: context}))(s)
	return string(out.Plaintext), *out.KeyId
}

// wantBody compares the body of the last response.
func (s surface) wantBody(want string) {
	s.Helper()
	if diff := cmp.Diff(want, string(s.recorder.last)); diff != "" {
		s.Errorf("on the wire (-want +got):\n%s", diff)
	}
}

// TestKMSSurface tests the KMS API through the AWS SDK.
func TestKMSSurface(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Race: true, Args: []string{"--dev"}})
	s := newSurface(t, i, "user/admin")
	s.withoutHSMs()
	for _, part := range []struct {
		name string
		run  func(surface)
	}{
		{"paging", surface.paging},
		{"re-encryption", surface.reEncryption},
		{"data keys and random bytes", surface.dataKeys},
		{"aliases, tags and policies", surface.names},
		{"two clients", surface.twoClients},
		{"deletion when due", surface.deletion}, // last: it moves the clock
	} {
		t.Run(part.name, func(t *testing.T) { part.run(s.in(t)) })
	}
}

func newSurface(t *testing.T, i *keywardtest.Installation, caller string) surface {
	recorder := &responseRecorder{}
	return surface{t, kms.NewFromConfig(i.Config(), func(o *kms.Options) { o.HTTPClient = recorder }), i, recorder, caller}
}

// withoutHSMs runs the tests that need no HSMs.
func (s surface) withoutHSMs() {
	s.Run("shapes", func(t *testing.T) { s.in(t).shapes() }) // first: it lists all keys
	s.Run("refusals", func(t *testing.T) { s.in(t).refusals() })
	s.Run("Regions", func(t *testing.T) { s.in(t).regions() })
}

func (s surface) shapes() {
	must.Value(s.ListKeys(s.Context(), &kms.ListKeysInput{}))(s)
	s.wantBody(`{"Keys":[],"Truncated":false}`)
	id := s.key(&kms.CreateKeyInput{})
	must.Value(s.ListAliases(s.Context(), &kms.ListAliasesInput{KeyId: &id}))(s)
	s.wantBody(`{"Aliases":[],"Truncated":false}`)
	must.Value(s.ListKeys(s.Context(), &kms.ListKeysInput{}))(s)
	s.wantBody(`{"Keys":[{"KeyArn":"` + s.arn(id) + `","KeyId":"` + id + `"}],"Truncated":false}`)
	must.Value(s.DisableKey(s.Context(), &kms.DisableKeyInput{KeyId: &id}))(s)
	s.wantBody("")
	m := must.Value(s.DescribeKey(s.Context(), &kms.DescribeKeyInput{KeyId: &id}))(s).KeyMetadata
	s.wantBody(fmt.Sprintf(`{"KeyMetadata":{"KeyId":"%s","AWSAccountId":"111122223333","Arn":"%s","CreationDate":%s,`+
		`"CurrentKeyMaterialId":"%s","CustomerMasterKeySpec":"SYMMETRIC_DEFAULT","Description":"","Enabled":false,`+
		`"EncryptionAlgorithms":["SYMMETRIC_DEFAULT"],"KeyManager":"CUSTOMER","KeySpec":"SYMMETRIC_DEFAULT","KeyState":"Disabled",`+
		`"KeyUsage":"ENCRYPT_DECRYPT","MultiRegion":false,"Origin":"AWS_KMS"}}`,
		id, s.arn(id), strconv.FormatFloat(float64(m.CreationDate.UnixMilli())/1000, 'f', -1, 64), *m.CurrentKeyMaterialId))
	must.Value(s.EnableKey(s.Context(), &kms.EnableKeyInput{KeyId: &id}))(s)
	must.Value(s.ListResourceTags(s.Context(), &kms.ListResourceTagsInput{KeyId: &id}))(s)
	s.wantBody(`{"Tags":[],"Truncated":false}`)
	must.Value(s.ListKeyPolicies(s.Context(), &kms.ListKeyPoliciesInput{KeyId: &id}))(s)
	s.wantBody(`{"PolicyNames":["default"],"Truncated":false}`)
	must.Value(s.ScheduleKeyDeletion(s.Context(), &kms.ScheduleKeyDeletionInput{KeyId: &id}))(s)
	must.Value(s.CancelKeyDeletion(s.Context(), &kms.CancelKeyDeletionInput{KeyId: &id}))(s)
	s.wantBody(`{"KeyId":"` + s.arn(id) + `"}`)
	must.Value(s.EnableKey(s.Context(), &kms.EnableKeyInput{KeyId: &id}))(s)
	must.Value(s.UpdateKeyDescription(s.Context(), &kms.UpdateKeyDescriptionInput{KeyId: &id, Description: aws.String("<é>")}))(s)
	s.wantBody("")
	if got := must.Value(s.DescribeKey(s.Context(), &kms.DescribeKeyInput{KeyId: aws.String(s.arn(id))}))(s).KeyMetadata; *got.Description != "<é>" || !got.Enabled {
		s.Errorf("%+v", got)
	}
}

// refused checks the SDK's type of an error, and its text, which consists of the exception's name and message.
func refused[E error](s surface, err error, want string) {
	s.Helper()
	var e E
	if !errors.As(err, &e) || e.Error() != want {
		s.Errorf("got %v\nwant %T %s", err, e, want)
	}
}

// inaccessible checks for the error of a ciphertext whose key does not exist, or is in another Region.
func (s surface) inaccessible(err error) {
	s.Helper()
	refused[smithy.APIError](s, err, "api error AccessDeniedException: User: arn:aws:iam::111122223333:"+s.caller+" is not authorized to "+
		"perform: kms:Decrypt on the resource associated with this ciphertext because the resource does not exist in this Region, no "+
		"resource-based policies allow access, or a resource-based policy explicitly denies access")
}

func (s surface) refusals() {
	id, absent, ctx := s.key(&kms.CreateKeyInput{}), "1234abcd-12ab-34cd-56ef-1234567890ab", s.Context()
	try := func(_ any, err error) error { return err }
	refused[*types.NotFoundException](s, try(s.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: &absent})),
		"NotFoundException: Key '"+s.arn(absent)+"' does not exist")
	refused[*types.NotFoundException](s, try(s.Encrypt(ctx, &kms.EncryptInput{KeyId: aws.String("alias/none"), Plaintext: []byte("x")})),
		"NotFoundException: Alias arn:aws:kms:us-east-1:111122223333:alias/none is not found.")
	refused[*types.InvalidArnException](s, try(s.DisableKey(ctx, &kms.DisableKeyInput{KeyId: aws.String("alias/none")})),
		"InvalidArnException: Key Aliases are not supported for this operation.")
	refused[*types.InvalidMarkerException](s, try(s.ListKeys(ctx, &kms.ListKeysInput{Marker: aws.String("x")})),
		"InvalidMarkerException: ")
	refused[*types.TagException](s, try(s.TagResource(ctx, &kms.TagResourceInput{KeyId: &id, Tags: []types.Tag{{TagKey: aws.String("aws:a"), TagValue: aws.String("")}}})),
		"TagException: Tags beginning with aws: are reserved")
	refused[*types.UnsupportedOperationException](s, try(s.CreateKey(ctx, &kms.CreateKeyInput{KeySpec: types.KeySpecSm2, KeyUsage: types.KeyUsageTypeSignVerify})),
		"UnsupportedOperationException: KeySpec SM2 is not supported in this Region")
	refused[*types.MalformedPolicyDocumentException](s, try(s.PutKeyPolicy(ctx, &kms.PutKeyPolicyInput{KeyId: &id, Policy: aws.String("{")})),
		"MalformedPolicyDocumentException: ")
	refused[*types.CustomKeyStoreNotFoundException](s, try(s.GenerateRandom(ctx, &kms.GenerateRandomInput{NumberOfBytes: aws.Int32(1), CustomKeyStoreId: aws.String("cks-12345678901234567")})),
		"CustomKeyStoreNotFoundException: ")
	refused[*types.InvalidGrantTokenException](s, try(s.RetireGrant(ctx, &kms.RetireGrantInput{GrantToken: aws.String("x")})),
		"InvalidGrantTokenException: The request was rejected because the specified grant token is not valid.")
	refused[*types.DryRunOperationException](s, try(s.Encrypt(ctx, &kms.EncryptInput{KeyId: &id, Plaintext: []byte("x"), DryRun: aws.Bool(true)})),
		"DryRunOperationException: The request would have succeeded, but the DryRun option is set.")

	blob, other := s.encrypt(id, "x", map[string]string{"a": "b"}), s.key(&kms.CreateKeyInput{})
	refused[*types.InvalidCiphertextException](s, try(s.Decrypt(ctx, &kms.DecryptInput{CiphertextBlob: blob})), "InvalidCiphertextException: ")
	s.wantBody(`{"__type":"InvalidCiphertextException"}`)
	refused[*types.IncorrectKeyException](s, try(s.Decrypt(ctx, &kms.DecryptInput{CiphertextBlob: blob, KeyId: &other})),
		"IncorrectKeyException: The key ID in the request does not identify a CMK that can perform this operation.")
	must.Value(s.DisableKey(ctx, &kms.DisableKeyInput{KeyId: &id}))(s)
	refused[*types.DisabledException](s, awaitRefusal(func() error { return try(s.Decrypt(ctx, &kms.DecryptInput{CiphertextBlob: blob})) }),
		"DisabledException: "+s.arn(id)+" is disabled.")
	must.Value(s.ScheduleKeyDeletion(ctx, &kms.ScheduleKeyDeletionInput{KeyId: &id}))(s)
	refused[*types.KMSInvalidStateException](s, try(s.GenerateDataKey(ctx, &kms.GenerateDataKeyInput{KeyId: &id, NumberOfBytes: aws.Int32(1)})),
		"KMSInvalidStateException: "+s.arn(id)+" is pending deletion.")
}

func (s surface) paging() {
	ctx, limit := s.Context(), aws.Int32(2)
	id := s.key(&kms.CreateKeyInput{Tags: []types.Tag{{TagKey: aws.String("0"), TagValue: aws.String("v")}}})
	var wantTags, wantAliases, tags, aliases, keys, policies, stores []string
	for n := range 5 {
		name := fmt.Sprint("alias/page-", n)
		wantAliases = append(wantAliases, name)
		must.Value(s.CreateAlias(ctx, &kms.CreateAliasInput{AliasName: &name, TargetKeyId: &id}))(s)
		wantTags = append(wantTags, fmt.Sprint(n))
		must.Value(s.TagResource(ctx, &kms.TagResourceInput{KeyId: &id, Tags: []types.Tag{{TagKey: &wantTags[n], TagValue: aws.String("v")}}}))(s)
	}
	for p := kms.NewListKeysPaginator(s, &kms.ListKeysInput{Limit: limit}); p.HasMorePages(); {
		for _, k := range must.Value(p.NextPage(ctx))(s).Keys {
			keys = append(keys, *k.KeyId)
		}
	}
	for p := kms.NewListAliasesPaginator(s, &kms.ListAliasesInput{KeyId: &id, Limit: limit}); p.HasMorePages(); {
		for _, a := range must.Value(p.NextPage(ctx))(s).Aliases {
			aliases = append(aliases, *a.AliasName)
		}
	}
	for p := kms.NewListResourceTagsPaginator(s, &kms.ListResourceTagsInput{KeyId: &id, Limit: limit}); p.HasMorePages(); {
		for _, t := range must.Value(p.NextPage(ctx))(s).Tags {
			tags = append(tags, *t.TagKey)
		}
	}
	for p := kms.NewListKeyPoliciesPaginator(s, &kms.ListKeyPoliciesInput{KeyId: &id, Limit: aws.Int32(1)}); p.HasMorePages(); {
		policies = append(policies, must.Value(p.NextPage(ctx))(s).PolicyNames...)
	}
	for p := kms.NewDescribeCustomKeyStoresPaginator(s, &kms.DescribeCustomKeyStoresInput{Limit: aws.Int32(1)}); p.HasMorePages(); {
		for _, c := range must.Value(p.NextPage(ctx))(s).CustomKeyStores {
			stores = append(stores, *c.CustomKeyStoreName)
		}
	}
	var all []string
	for _, k := range must.Value(s.ListKeys(ctx, &kms.ListKeysInput{}))(s).Keys {
		all = append(all, *k.KeyId)
	}
	got, want := [][]string{keys, aliases, tags, policies, stores}, [][]string{all, wantAliases, wantTags, {"default"}, {"ExampleKeyStore"}}
	if diff := cmp.Diff(want, got); diff != "" || !slices.Contains(all, id) {
		s.Errorf("pages do not add up (-want +got):\n%s", diff)
	}
}

func (s surface) storeKey() string {
	return s.key(&kms.CreateKeyInput{Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: exampletest.Store(s.T, s.i).CustomKeyStoreId})
}

func (s surface) reEncryption() {
	plain, inStore := s.key(&kms.CreateKeyInput{}), s.storeKey()
	for _, c := range []struct{ from, to string }{{plain, inStore}, {inStore, plain}, {plain, plain}, {inStore, inStore}} {
		before, after := map[string]string{"stage": "1"}, map[string]string{"stage": "2"}
		out := must.Value(s.ReEncrypt(s.Context(), &kms.ReEncryptInput{
			CiphertextBlob: s.encrypt(c.from, "carried over", before), SourceEncryptionContext: before,
			DestinationKeyId: &c.to, DestinationEncryptionContext: after,
		}))(s)
		if *out.SourceKeyId != s.arn(c.from) || *out.KeyId != s.arn(c.to) ||
			(out.SourceKeyMaterialId != nil) != (c.from == plain) || (out.DestinationKeyMaterialId != nil) != (c.to == plain) {
			s.Errorf("%s", s.recorder.last)
		}
		if text, key := s.decrypt(out.CiphertextBlob, after); text != "carried over" || key != s.arn(c.to) {
			s.Errorf("%q under %s", text, key)
		}
	}
}

func (s surface) dataKeys() {
	context := map[string]string{"purpose": "test"}
	for _, id := range []string{s.key(&kms.CreateKeyInput{}), s.storeKey()} {
		open := must.Value(s.GenerateDataKey(s.Context(), &kms.GenerateDataKeyInput{KeyId: &id, KeySpec: types.DataKeySpecAes256, EncryptionContext: context}))(s)
		if text, _ := s.decrypt(open.CiphertextBlob, context); len(text) != 32 || text != string(open.Plaintext) {
			s.Errorf("a data key of %d bytes that does not decrypt", len(text))
		}
		closed := must.Value(s.GenerateDataKeyWithoutPlaintext(s.Context(), &kms.GenerateDataKeyWithoutPlaintextInput{KeyId: &id, NumberOfBytes: aws.Int32(17)}))(s)
		if text, key := s.decrypt(closed.CiphertextBlob, nil); len(text) != 17 || key != s.arn(id) || bytes.Contains(s.recorder.last, []byte(`"Plaintext":""`)) {
			s.Errorf("a data key of %d bytes under %s", len(text), key)
		}
	}
	for _, store := range []*string{nil, exampletest.Store(s.T, s.i).CustomKeyStoreId} {
		draw := func() []byte {
			return must.Value(s.GenerateRandom(s.Context(), &kms.GenerateRandomInput{NumberOfBytes: aws.Int32(1024), CustomKeyStoreId: store}))(s).Plaintext
		}
		if a, b := draw(), draw(); len(a) != 1024 || bytes.Equal(a, b) {
			s.Errorf("%d bytes, twice the same: %v", len(a), bytes.Equal(a, b))
		}
	}
}

func (s surface) names() {
	ctx, first, second, alias := s.Context(), s.key(&kms.CreateKeyInput{}), s.storeKey(), aws.String("alias/moving")
	must.Value(s.CreateAlias(ctx, &kms.CreateAliasInput{AliasName: alias, TargetKeyId: &first}))(s)
	_, err := s.CreateAlias(ctx, &kms.CreateAliasInput{AliasName: alias, TargetKeyId: &second})
	refused[*types.AlreadyExistsException](s, err, "AlreadyExistsException: An alias with the name arn:aws:kms:us-east-1:111122223333:alias/moving already exists")
	old := s.encrypt("alias/moving", "old", nil)
	must.Value(s.UpdateAlias(ctx, &kms.UpdateAliasInput{AliasName: alias, TargetKeyId: aws.String(s.arn(second))}))(s)
	for blob, want := range map[string]string{string(old): first, string(s.encrypt(*alias, "new", nil)): second} {
		if _, key := s.decrypt([]byte(blob), nil); key != s.arn(want) {
			s.Errorf("decrypted with %s, want %s", key, want)
		}
	}
	must.Value(s.DeleteAlias(ctx, &kms.DeleteAliasInput{AliasName: alias}))(s)
	_, err = s.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: alias})
	refused[*types.NotFoundException](s, err, "NotFoundException: Alias arn:aws:kms:us-east-1:111122223333:alias/moving is not found.")

	must.Value(s.TagResource(ctx, &kms.TagResourceInput{KeyId: &second, Tags: []types.Tag{{TagKey: aws.String("k"), TagValue: aws.String("")}}}))(s)
	must.Value(s.UntagResource(ctx, &kms.UntagResourceInput{KeyId: &second, TagKeys: []string{"k", "never there"}}))(s)
	must.Value(s.ListResourceTags(ctx, &kms.ListResourceTagsInput{KeyId: &second}))(s)
	s.wantBody(`{"Tags":[],"Truncated":false}`)

	policy := "{ \"Statement\": [ {\"Sid\": \"one\",\n\"Effect\":\"Allow\",\"Principal\":{\"AWS\":\"arn:aws:iam::111122223333:root\"},\"Action\":\"kms:*\",\"Resource\":\"*\"} ] }"
	must.Value(s.PutKeyPolicy(ctx, &kms.PutKeyPolicyInput{KeyId: &second, Policy: &policy}))(s)
	shown := strings.Join(strings.Fields(policy), "")
	if out := must.Value(s.GetKeyPolicy(ctx, &kms.GetKeyPolicyInput{KeyId: &second}))(s); *out.Policy != shown || *out.PolicyName != "default" {
		s.Errorf("a policy comes back as %s", *out.Policy)
	}
	long := strings.Replace(policy, "one", strings.Repeat("1", 32768), 1)
	_, err = s.PutKeyPolicy(ctx, &kms.PutKeyPolicyInput{KeyId: &second, Policy: &long})
	refused[*types.LimitExceededException](s, err, fmt.Sprintf("LimitExceededException: Keys support only policies up to 32768 characters long "+
		"in this region. The supplied policy was %d characters long.", len(strings.Join(strings.Fields(long), ""))))
}

func (s surface) regions() {
	ctx, here := s.Context(), s.key(&kms.CreateKeyInput{})
	abroad := s
	abroad.Client = kms.NewFromConfig(s.i.Config(), func(o *kms.Options) { o.Region, o.HTTPClient = "eu-central-1", s.recorder })
	there := abroad.key(&kms.CreateKeyInput{})
	must.Value(abroad.ListKeys(ctx, &kms.ListKeysInput{}))(s)
	s.wantBody(`{"Keys":[{"KeyArn":"arn:aws:kms:eu-central-1:111122223333:key/` + there + `","KeyId":"` + there + `"}],"Truncated":false}`)
	_, err := abroad.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: &here})
	refused[*types.NotFoundException](s, err, "NotFoundException: Key 'arn:aws:kms:eu-central-1:111122223333:key/"+here+"' does not exist")
	_, err = abroad.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: aws.String(s.arn(here))})
	refused[*types.NotFoundException](s, err, "NotFoundException: Invalid arn us-east-1")
	_, err = abroad.Decrypt(ctx, &kms.DecryptInput{CiphertextBlob: s.encrypt(here, "x", nil)})
	s.inaccessible(err)
	must.Value(abroad.DescribeCustomKeyStores(ctx, &kms.DescribeCustomKeyStoresInput{}))(s)
	s.wantBody(`{"CustomKeyStores":[],"Truncated":false}`)
}

// twoClients changes resources with two clients at once. Each change must be visible to the other client once it succeeded.
func (s surface) twoClients() {
	a, b := s.i.KMS(), s.i.KMS()
	shared := s.key(&kms.CreateKeyInput{})
	var both sync.WaitGroup
	for n, own := range []*kms.Client{a, b} {
		both.Go(func() {
			for turn := range 10 {
				name := fmt.Sprintf("alias/client-%d-%d", n, turn)
				if err := s.oneTurn(own, []*kms.Client{b, a}[n], shared, name); err != nil {
					s.Error(err)
				}
			}
		})
	}
	both.Wait()
	if tags := must.Value(a.ListResourceTags(s.Context(), &kms.ListResourceTagsInput{KeyId: &shared}))(s).Tags; len(tags) != 20 {
		s.Errorf("%d tags of 20 on the shared key", len(tags))
	}
}

// oneTurn makes changes with one client and checks them with the other.
func (s surface) oneTurn(own, other *kms.Client, shared, name string) error {
	ctx := s.Context()
	made, err := own.CreateKey(ctx, &kms.CreateKeyInput{})
	if err != nil {
		return err
	}
	key := made.KeyMetadata.KeyId
	if _, err := own.CreateAlias(ctx, &kms.CreateAliasInput{AliasName: &name, TargetKeyId: key}); err != nil {
		return err
	}
	tag := types.Tag{TagKey: &name, TagValue: key}
	if _, err := own.TagResource(ctx, &kms.TagResourceInput{KeyId: &shared, Tags: []types.Tag{tag}}); err != nil {
		return err
	}
	if err := apitest.RoundTrip(ctx, other, name, []byte(name)); err != nil {
		return fmt.Errorf("%s is not there for the other client: %w", name, err)
	}
	if _, err := own.DisableKey(ctx, &kms.DisableKeyInput{KeyId: key}); err != nil {
		return err
	}
	var disabled *types.DisabledException
	if err := apitest.RoundTrip(ctx, other, name, []byte(name)); !errors.As(err, &disabled) {
		return fmt.Errorf("%s was disabled, and the other client gets %v", name, err)
	}
	return nil
}

// deletion advances the clock past the waiting period of two keys. Then the keys, their aliases and their material must be
// gone, from the default key store and from the HSMs.
func (s surface) deletion() {
	ctx := s.Context()
	doomed, inStore, kept := s.key(&kms.CreateKeyInput{}), s.storeKey(), s.storeKey()
	blobs := map[string][]byte{doomed: s.encrypt(doomed, "x", nil), inStore: s.encrypt(inStore, "x", nil)}
	for id := range blobs {
		must.Value(s.CreateAlias(ctx, &kms.CreateAliasInput{AliasName: aws.String("alias/of-" + id), TargetKeyId: &id}))(s)
		must.Value(s.ScheduleKeyDeletion(ctx, &kms.ScheduleKeyDeletionInput{KeyId: &id}))(s)
	}
	s.advance("29d")
	for id := range blobs {
		if m := must.Value(s.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: aws.String("alias/of-" + id)}))(s).KeyMetadata; m.KeyState != types.KeyStatePendingDeletion {
			s.Errorf("%s is %s before its time", id, m.KeyState)
		}
	}
	s.advance("31d")
	for id, blob := range blobs {
		s.gone(ctx, id, blob)
	}
	if _, key := s.decrypt(s.encrypt(kept, "x", nil), nil); key != s.arn(kept) {
		s.Error("a key that was not scheduled for deletion decrypts with another key")
	}
	if listed := s.keysInHSMs(inStore, kept); listed != `{"error_code": 0,"data": {"matched_keys": [],"total_key_count": 0,"returned_key_count": 0}}` {
		s.Errorf("the HSMs still list the key's material: %s", listed)
	}
}

func (s surface) gone(ctx context.Context, id string, blob []byte) {
	s.Helper()
	var missing *types.NotFoundException
	s.i.Await("the deletion of "+id, func() bool {
		_, err := s.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: &id})
		return errors.As(err, &missing)
	})
	_, err := s.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: aws.String("alias/of-" + id)})
	refused[*types.NotFoundException](s, err, "NotFoundException: Alias arn:aws:kms:us-east-1:111122223333:alias/of-"+id+" is not found.")
	_, err = s.Decrypt(ctx, &kms.DecryptInput{CiphertextBlob: blob})
	s.inaccessible(err)
	_, err = s.CancelKeyDeletion(ctx, &kms.CancelKeyDeletionInput{KeyId: &id})
	refused[*types.NotFoundException](s, err, "NotFoundException: Key '"+s.arn(id)+"' does not exist")
}

func (s surface) advance(by string) {
	s.Helper()
	if out, err := exec.Command(s.i.Binary, "clock", "advance", by, "--data", s.i.Data).CombinedOutput(); err != nil {
		s.Fatalf("%v: %s", err, out)
	}
}

// keysInHSMs logs in as kmsuser and lists the HSM keys of a deleted KMS key. It also searches for the key of an existing KMS
// key, to show that the search works.
func (s surface) keysInHSMs(gone, kept string) string {
	s.Helper()
	o, owner := exampletest.NewOperator(s.T, s.i), exampletest.NewOwner(s.T, s.i)
	owner.Disconnect()
	sh := o.Open()
	defer sh.Quit()
	sh.Want(exampletest.AdminIn, "login --username admin --role admin", o.AdminPassword)
	sh.Want(exampletest.KmsuserIs, "user change-password --username kmsuser --role crypto-user", "tempPassword1", "tempPassword1")
	sh.Want(exampletest.KmsuserIs, "login --username kmsuser --role crypto-user", "tempPassword1")
	find := func(id string) string { return sh.Run(`key list --filter attr.label="` + s.arn(id) + `"`) }
	if found := find(kept); !strings.Contains(found, `"total_key_count": 1`) {
		s.Errorf("the search does not find the HSM key of an existing KMS key: %s", found)
	}
	return find(gone)
}
