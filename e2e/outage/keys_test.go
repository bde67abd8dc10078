//go:build long

package outage

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/jackc/pgx/v5"

	"keyward/internal/api/operatorclient"
	"keyward/internal/operator"
)

// The partner is an account that uses keys of the administrator's account.
const (
	partnerAccount = "444455556666"
	// partnerPolicy lets the partner use a key.
	partnerPolicy = `{"Version":"2012-10-17","Statement":[
		{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::111122223333:root"},"Action":"kms:*","Resource":"*"},
		{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::444455556666:root"},"Action":["kms:Encrypt","kms:Decrypt"],"Resource":"*"}]}`
	// partnerRights is the IAM policy of the partner's user. A single-Region key needs an alias and a tag.
	partnerRights = `{"Version":"2012-10-17","Statement":[
		{"Effect":"Allow","Action":"kms:*","Resource":"*","Condition":{"ForAnyValue:StringLike":{"kms:ResourceAliases":"alias/shared-*"},
		 "StringEquals":{"aws:ResourceTag/shared":"yes"}}},
		{"Effect":"Allow","Action":"kms:*","Resource":"arn:aws:kms:*:*:key/mrk-*"}]}`
)

// keyMaker creates keys at one node, and notes calls that use them at another.
type keyMaker struct {
	*testing.T
	at      *node
	client  *kms.Client // retries, because a busy machine may delay the database
	partner aws.CredentialsProvider
	uses    map[string]func(admin, partner *kms.Client) error
}

func newKeyMaker(t *testing.T, at *node) *keyMaker {
	config := at.Config()
	config.Retryer, config.RetryMaxAttempts = nil, 10
	m := &keyMaker{T: t, at: at, client: kms.NewFromConfig(config), uses: make(map[string]func(_, _ *kms.Client) error)}
	var made operator.CreateAccountOutput
	m.check(nil, operatorclient.New(config).Call(t.Context(), "CreateAccount", &operator.CreateAccountInput{AccountId: new(partnerAccount)}, &made))
	config.Credentials = credentials.NewStaticCredentialsProvider(*made.AccessKey.AccessKeyId, *made.AccessKey.SecretAccessKey, "")
	users, name := iam.NewFromConfig(config), new("app")
	m.check(users.CreateUser(t.Context(), &iam.CreateUserInput{UserName: name}))
	m.check(users.PutUserPolicy(t.Context(), &iam.PutUserPolicyInput{UserName: name, PolicyName: name, PolicyDocument: new(partnerRights)}))
	access, err := users.CreateAccessKey(t.Context(), &iam.CreateAccessKeyInput{UserName: name})
	m.check(nil, err)
	m.partner = credentials.NewStaticCredentialsProvider(*access.AccessKey.AccessKeyId, *access.AccessKey.SecretAccessKey, "")
	return m
}

func (m *keyMaker) check(_ any, err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

// key creates a key, and returns its ARN and a ciphertext.
func (m *keyMaker) key(in *kms.CreateKeyInput) (key *string, ciphertext []byte) {
	m.Helper()
	made, err := m.client.CreateKey(m.Context(), in)
	m.check(nil, err)
	sealed, err := m.client.Encrypt(m.Context(), &kms.EncryptInput{KeyId: made.KeyMetadata.Arn, Plaintext: []byte("message")})
	m.check(nil, err)
	return made.KeyMetadata.Arn, sealed.CiphertextBlob
}

func (m *keyMaker) decrypt(client *kms.Client, ciphertext []byte, tokens ...string) error {
	out, err := client.Decrypt(m.Context(), &kms.DecryptInput{CiphertextBlob: ciphertext, GrantTokens: tokens})
	if err == nil && string(out.Plaintext) != "message" {
		err = fmt.Errorf("the plaintext is %q", out.Plaintext)
	}
	return err
}

// addShared adds a key that the partner may use because of its tag and its alias. The alias comes from another key.
func (m *keyMaker) addShared(when string) {
	ctx, alias := m.Context(), "alias/shared-"+when
	former, _ := m.key(&kms.CreateKeyInput{})
	key, ciphertext := m.key(&kms.CreateKeyInput{Policy: new(partnerPolicy)})
	m.check(m.client.CreateAlias(ctx, &kms.CreateAliasInput{AliasName: &alias, TargetKeyId: former}))
	m.check(m.client.UpdateAlias(ctx, &kms.UpdateAliasInput{AliasName: &alias, TargetKeyId: key}))
	m.check(m.client.TagResource(ctx, &kms.TagResourceInput{KeyId: key, Tags: []types.Tag{{TagKey: new("shared"), TagValue: new("yes")}}}))
	m.uses["another account's ciphertext from "+when] = func(_, partner *kms.Client) error { return m.decrypt(partner, ciphertext) }
	m.uses["another account's alias from "+when] = func(_, partner *kms.Client) error {
		_, err := partner.Encrypt(ctx, &kms.EncryptInput{KeyId: new("arn:aws:kms:us-east-1:111122223333:" + alias), Plaintext: []byte("message")})
		return err
	}
	m.uses["an alias from "+when] = func(admin, _ *kms.Client) error {
		_, err := admin.Decrypt(ctx, &kms.DecryptInput{KeyId: &alias, CiphertextBlob: ciphertext})
		return err
	}
}

// addGranted adds a multi-Region key that was rotated, and a grant that lets the partner use it.
func (m *keyMaker) addGranted(when string) {
	ctx := m.Context()
	key, ciphertext := m.key(&kms.CreateKeyInput{MultiRegion: new(true)})
	m.check(m.client.ReplicateKey(ctx, &kms.ReplicateKeyInput{KeyId: key, ReplicaRegion: new("eu-west-1")}))
	there := func(c *kms.Client) *kms.Client {
		return kms.New(c.Options(), func(o *kms.Options) { o.Region = "eu-west-1" })
	}
	m.at.Await("the replica to work", func() bool { return m.decrypt(there(m.client), ciphertext) == nil })
	m.check(m.client.RotateKeyOnDemand(ctx, &kms.RotateKeyOnDemandInput{KeyId: key}))
	m.at.Await("the rotation", func() bool {
		done, err := m.client.ListKeyRotations(ctx, &kms.ListKeyRotationsInput{KeyId: key})
		return err == nil && len(done.Rotations) > 0
	})
	grant, err := m.client.CreateGrant(ctx, &kms.CreateGrantInput{
		KeyId: key, GranteePrincipal: new("arn:aws:iam::" + partnerAccount + ":root"), Operations: []types.GrantOperation{"Decrypt"},
	})
	m.check(nil, err)
	m.uses["a grant from "+when] = func(_, partner *kms.Client) error { return m.decrypt(partner, ciphertext, *grant.GrantToken) }
	m.uses["a replica's earlier material from "+when] = func(admin, _ *kms.Client) error { return m.decrypt(there(admin), ciphertext) }
	m.uses["the relatives of a key from "+when] = func(admin, _ *kms.Client) error {
		out, err := admin.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: key})
		if err == nil && len(out.KeyMetadata.MultiRegionConfiguration.ReplicaKeys) != 1 {
			err = errors.New("the replica is missing")
		}
		return err
	}
}

// awaitKeys waits until the node has loaded all earlier changes of keys, aliases and grants.
func (n *node) awaitKeys() {
	n.T.Helper()
	n.awaitCommit()
	n.Await("the node to load the changes", func() bool { return n.metric("keyward_outage_keys_backlog") == 0 })
}

// TestKeysThatTheNodeNeverUsed cuts a node off that has served no call with the keys. Some are older than the node.
func TestKeysThatTheNodeNeverUsed(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{nodes: 2, grace: longGrace, shared: true})
	n, m := w.nodes[0], newKeyMaker(t, w.nodes[1])
	n.Stop()
	m.addShared("before")
	m.addGranted("before")
	n.Up()
	m.addShared("after")
	m.addGranted("after")
	n.awaitKeys()
	n.cutOff()

	partner := n.Config()
	partner.Credentials = m.partner
	for name, use := range m.uses {
		if err := use(n.KMS(), kms.NewFromConfig(partner)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	if n.metric("keyward_outage_keys_left_out") != 0 {
		t.Error("the node reports that keys were left out")
	}
}

// changeUnlogged executes a statement that the log of changes does not name.
func (w *world) changeUnlogged(statement string) {
	w.t.Helper()
	conn, err := pgx.Connect(w.t.Context(), w.database)
	if err == nil {
		_, err = conn.Exec(w.t.Context(), statement)
		err = errors.Join(err, conn.Close(w.t.Context()))
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

// Loads fail while the table of aliases has another name.
const (
	breakLoads = `ALTER TABLE kms_alias RENAME TO away`
	mendLoads  = `ALTER TABLE away RENAME TO kms_alias`
)

// TestReloadAfterReconnection returns a database that lacks a key, like a standby that lagged. The first reload does not finish.
func TestReloadAfterReconnection(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{grace: longGrace, shared: true})
	n := w.nodes[0]
	kept, lost := n.createKey(), n.createKey()
	n.awaitKeys()
	n.cutOff()
	n.link.Redirect(t, w.database) // closes all connections
	w.changeUnlogged(`DELETE FROM kms_key WHERE '` + lost + `' LIKE '%/' || id;` + breakLoads)
	n.reconnect()
	n.cutOff()
	if err := n.encrypt(kept); err != nil {
		t.Errorf("after the database had returned for a moment: %v", err)
	}

	w.changeUnlogged(mendLoads)
	n.reconnect()
	n.Await("the node to drop the lost key", func() bool {
		_, notFound := errors.AsType[*types.NotFoundException](n.encrypt(lost))
		return notFound
	})
}

func TestReadyAfterTheFirstLoad(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{grace: longGrace, shared: true})
	n := w.nodes[0]
	key := n.createKey()
	n.Stop()
	w.changeUnlogged(breakLoads)
	n.link.Cut()
	n.launchWaiting() // its log line has the address
	n.link.Mend()
	n.Await("the node to serve calls", func() bool { return n.encrypt(key) == nil })
	if status, body := n.get("/readyz"); status != http.StatusServiceUnavailable || !strings.Contains(body, "loading keys") {
		t.Errorf("/readyz before the first load: %d %s", status, body)
	}
	w.changeUnlogged(mendLoads)
	if err := n.Ready(); err != nil {
		t.Fatal(err)
	}
	n.awaitFresh()
}
