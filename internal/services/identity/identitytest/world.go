// Package identitytest serves IAM, STS and one operation of KMS for tests of accounts, credentials and permissions.
package identitytest

import (
	"context"
	"errors"
	"log/slog"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	iamtypes "github.com/aws/aws-sdk-go-v2/service/iam/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/aws-sdk-go-v2/service/sts/types"
	"github.com/aws/smithy-go"

	"keyward/internal/api/operation"
	"keyward/internal/api/traffic"
	"keyward/internal/api/wire"
	"keyward/internal/base/rootkey"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/identity"
	awsiam "keyward/internal/services/identity/iam"
	"keyward/internal/services/identity/oidc"
	awssts "keyward/internal/services/identity/sts"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlitetest"
	"keyward/internal/storage/storagetest"
)

// The account of Admin, and another one that does not exist yet.
const (
	Account = "111122223333"
	Other   = "444455556666"
)

// Policies for the operation of KMS.
const (
	ListKeys = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"kms:ListKeys","Resource":"*"}]}`
	DenyKeys = `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":"kms:*","Resource":"*"}]}`
)

// World is an identity service with a real database, IAM and STS on a local port, and one KMS operation to test
// permissions with.
type World struct {
	testing.TB
	Dir      string
	DB       *sqlite.DB
	Root     rootkey.Key
	Identity *identity.Service
	Race     storagetest.Race // of the store that New gives to Identity
	URL      string
	Ahead    atomic.Int64 // how far the services' clock is ahead of the clients'
	stopped  atomic.Pointer[time.Time]
	Admin    aws.Credentials
	Tokens   *oidc.Verifier   // Serve uses it
	Traffic  *traffic.Counter // Serve uses it; may be nil
}

// New returns a World with one account.
func New(t testing.TB) *World {
	t.Helper()
	w := &World{TB: t, Dir: t.TempDir()}
	w.Root = must.Value(rootkey.Create(filepath.Join(w.Dir, "root.key"), rootkey.KeyFile(filepath.Join(w.Dir, "seal.key"))))(t)
	w.DB = must.Value(sqlite.Open(t.Context(), sqlitetest.Create(t, w.Dir), sqlite.Options{}))(t)
	t.Cleanup(func() { must.Do(t, w.DB.Close()) })
	w.Identity = w.Service(storagetest.IdentityTwice{Store: w.DB.Identity(), Race: &w.Race})
	key, secret, err := w.Identity.CreateAdministrator(t.Context(), Account)
	must.Do(t, err)
	w.Admin = aws.Credentials{AccessKeyID: key.AccessKeyID, SecretAccessKey: string(secret.Expose())}
	w.Tokens = oidc.NewVerifier(nil, w.Now)
	w.Serve()
	return w
}

// Now returns the time of the services' clock.
func (w *World) Now() time.Time {
	now := time.Now()
	if stopped := w.stopped.Load(); stopped != nil {
		now = *stopped
	}
	return now.Add(time.Duration(w.Ahead.Load()))
}

// Stop stops the services' clock, apart from ahead, so that the test does not depend on the machine's speed.
func (w *World) Stop() {
	now := time.Now()
	w.stopped.Store(&now)
}

// Service returns an identity service with another store.
func (w *World) Service(s identity.Store) *identity.Service {
	return identity.New(identity.Config{Store: s, Sealer: w.Root, Now: w.Now, FirstAccount: func() string { return Account }})
}

// Serve serves Identity on a new port.
func (w *World) Serve() {
	w.Helper()
	toy := operation.Service{SigningName: "kms", Target: "TrentService", EventSource: "kms.amazonaws.com", Rows: []operation.Row{
		operation.Read("ListKeys", func(context.Context, *operation.Call, *kms.ListKeysInput) (*kms.ListKeysOutput, error) {
			return &kms.ListKeysOutput{}, nil
		}),
		operation.Write("EnableKey", func(context.Context, *operation.Call, *kms.EnableKeyInput) (*operation.Void, error) {
			return nil, nil
		}, "KeyId"),
	}}
	h, err := wire.New(wire.Config{
		Services:      []operation.Service{toy, awsiam.API(w.Identity), awssts.API(w.Identity, w.Tokens)},
		Authenticator: w.Identity, Recorder: w.DB, Now: w.Now, Log: slog.New(slog.DiscardHandler),
		Traffic: w.Traffic,
	})
	w.Must(err)
	server := httptest.NewServer(h)
	w.Cleanup(server.Close)
	w.URL = server.URL
}

// Restart opens the database again and serves it on another port.
func (w *World) Restart() {
	w.Helper()
	w.Must(w.DB.Close())
	var err error
	w.DB, err = sqlite.Open(w.Context(), filepath.Join(w.Dir, "keyward.db"), sqlite.Options{})
	w.Must(err)
	w.Identity = w.Service(w.DB.Identity())
	w.Serve()
}

// Config returns the client configuration for credentials.
func (w *World) Config(c aws.Credentials) aws.Config {
	return aws.Config{
		Region: "us-west-2", BaseEndpoint: &w.URL, RetryMaxAttempts: 1,
		Credentials: credentials.StaticCredentialsProvider{Value: c},
	}
}

// STS returns a client.
func (w *World) STS(c aws.Credentials) *sts.Client { return sts.NewFromConfig(w.Config(c)) }

// IAM returns a client.
func (w *World) IAM(c aws.Credentials) *iam.Client { return iam.NewFromConfig(w.Config(c)) }

// KMS returns a client.
func (w *World) KMS(c aws.Credentials) *kms.Client { return kms.NewFromConfig(w.Config(c)) }

// ListKeys calls an operation that needs kms:ListKeys. It returns the error code, or an empty string.
func (w *World) ListKeys(c aws.Credentials) string {
	_, err := w.KMS(c).ListKeys(context.Background(), &kms.ListKeysInput{})
	return Code(err)
}

// WhoAmI returns the ARN for credentials, or the error code.
func (w *World) WhoAmI(c aws.Credentials) string {
	out, err := w.STS(c).GetCallerIdentity(context.Background(), &sts.GetCallerIdentityInput{})
	if err != nil {
		return Code(err)
	}
	return *out.Arn
}

// Code returns the error code in err, or an empty string.
func Code(err error) string {
	if e := smithy.APIError(nil); errors.As(err, &e) {
		return e.ErrorCode()
	}
	if err != nil {
		return err.Error()
	}
	return ""
}

// Message returns the error message in err, or an empty string.
func Message(err error) string {
	if e := smithy.APIError(nil); errors.As(err, &e) {
		return e.ErrorMessage()
	}
	return ""
}

// Events returns the recorded events, oldest first.
func (w *World) Events() []string {
	w.Helper()
	return storagetest.Waiting(w, w.DB.DB)
}

// LastEvent returns the newest event of an operation.
func (w *World) LastEvent(name string) string {
	w.Helper()
	all := w.Events()
	for i := len(all) - 1; i >= 0; i-- {
		if strings.Contains(all[i], `"eventName":"`+name+`"`) {
			return all[i]
		}
	}
	w.Fatalf("no event of %s", name)
	return ""
}

// NewAccount creates another account and returns its administrator's credentials.
func (w *World) NewAccount(id string) aws.Credentials {
	w.Helper()
	k, secret, err := w.Identity.CreateAccount(context.Background(), nil, &identity.Account{ID: id}, false)
	w.Must(err)
	return aws.Credentials{AccessKeyID: k.AccessKeyID, SecretAccessKey: string(secret.Expose())}
}

// User creates a user with an access key and, unless document is empty, an inline policy.
func (w *World) User(name, document string) aws.Credentials {
	w.Helper()
	admin := w.IAM(w.Admin)
	_, err := admin.CreateUser(w.Context(), &iam.CreateUserInput{UserName: &name})
	w.Must(err)
	if document != "" {
		w.Put(name, document)
	}
	return w.Key(name)
}

// Key creates an access key of a user.
func (w *World) Key(name string) aws.Credentials {
	w.Helper()
	out := must.Value(w.IAM(w.Admin).CreateAccessKey(w.Context(), &iam.CreateAccessKeyInput{UserName: &name}))(w)
	return aws.Credentials{AccessKeyID: *out.AccessKey.AccessKeyId, SecretAccessKey: *out.AccessKey.SecretAccessKey}
}

// Put replaces a user's only inline policy.
func (w *World) Put(name, document string) {
	w.Helper()
	_, err := w.IAM(w.Admin).PutUserPolicy(w.Context(), &iam.PutUserPolicyInput{
		UserName: &name, PolicyName: aws.String("inline"), PolicyDocument: &document,
	})
	w.Must(err)
}

// Managed creates a managed policy.
func (w *World) Managed(name, document string) *string {
	w.Helper()
	out := must.Value(w.IAM(w.Admin).CreatePolicy(w.Context(), &iam.CreatePolicyInput{PolicyName: &name, PolicyDocument: &document}))(w)
	return out.Policy.Arn
}

// Trusting returns a trust policy for a principal, with an optional condition.
func Trusting(principal string, condition ...string) string {
	return `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"` + principal + `"},"Action":["sts:AssumeRole","sts:TagSession"]` +
		strings.Join(condition, "") + `}]}`
}

// Role creates a role with an inline policy and returns its ARN.
func (w *World) Role(name, trust, document string) *string {
	w.Helper()
	out, err := w.IAM(w.Admin).CreateRole(w.Context(), &iam.CreateRoleInput{RoleName: &name, AssumeRolePolicyDocument: &trust})
	w.Must(err)
	_, err = w.IAM(w.Admin).PutRolePolicy(w.Context(), &iam.PutRolePolicyInput{RoleName: &name, PolicyName: &name, PolicyDocument: &document})
	w.Must(err)
	return out.Role.Arn
}

// Session converts temporary credentials.
func Session(c *types.Credentials) aws.Credentials {
	return aws.Credentials{AccessKeyID: *c.AccessKeyId, SecretAccessKey: *c.SecretAccessKey, SessionToken: *c.SessionToken}
}

// Assume opens a session of a role. change may modify the request.
func (w *World) Assume(c aws.Credentials, role *string, change func(*sts.AssumeRoleInput)) (aws.Credentials, error) {
	w.Helper()
	in := &sts.AssumeRoleInput{RoleArn: role, RoleSessionName: aws.String("work")}
	if change != nil {
		change(in)
	}
	out, err := w.STS(c).AssumeRole(w.Context(), in)
	if err != nil {
		return aws.Credentials{}, err
	}
	return Session(out.Credentials), nil
}

// Assumed opens a session of a role that c may assume.
func (w *World) Assumed(c aws.Credentials, role *string) aws.Credentials {
	w.Helper()
	return must.Value(w.Assume(c, role, nil))(w)
}

// Must fails the test if any error is not nil.
func (w *World) Must(errs ...error) {
	w.Helper()
	must.Do(w, errs...)
}

// Refused checks the code and message of an error.
func (w *World) Refused(what string, err error, wantCode, wantMessage string) {
	w.Helper()
	if Code(err) != wantCode || Message(err) != wantMessage {
		w.Errorf("%s: got %q %q\nwant %q %q", what, Code(err), Message(err), wantCode, wantMessage)
	}
}

// TagByTag reads a list of tags with one tag per page.
func TagByTag(page func(marker *string) ([]iamtypes.Tag, *string)) (all string) {
	for tags, marker := page(nil); ; tags, marker = page(marker) {
		all += *tags[0].Key + "=" + *tags[0].Value + " "
		if marker == nil {
			return all
		}
	}
}
