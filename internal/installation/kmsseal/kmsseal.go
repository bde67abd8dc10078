// Package kmsseal seals the root key with a key of another KMS: AWS's, or that of another installation of keyward.
package kmsseal

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"iter"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"

	"keyward/internal/base/arn"
	"keyward/internal/base/delay"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/services/kms/keys"
)

// ProfileVariable is the environment variable with the profile for calls to the other KMS. Without it, they use AWS's other variables.
const ProfileVariable = "KEYWARD_SEAL_PROFILE"

// Prefix begins the name of a key in another KMS. Its ARN follows.
const Prefix = "aws-kms:"

// Time limits. A start must not hang with the other KMS, but survive its restart.
const (
	requestTimeout = 10 * time.Second
	retryTimeout   = time.Minute
	maxRetryDelay  = 5 * time.Second
)

// Errors of the sealer.
var (
	// ErrKMS wraps all failures of the other KMS.
	ErrKMS = errors.New("the other KMS cannot unlock the root key")
	// ErrOutage is returned in addition to ErrKMS if all attempts got no answer, or a temporary refusal.
	ErrOutage = errors.New("that KMS is failing or unreachable")
	// ErrItself is returned if the other KMS is this installation, or has the same root key.
	ErrItself = errors.New("an installation cannot unlock its own root key")

	errName = errors.New("a seal in another KMS needs the ARN of a key, such as " + Prefix + "arn:aws:kms:us-east-1:111122223333:key/1234abcd-12ab-34cd-56ef-1234567890ab")
)

const kind = "KMS key "

// IsKind reports whether a rootkey.Seal's kind is that of a key in another KMS.
func IsKind(k string) bool { return strings.HasPrefix(k, kind) }

// KeyOf returns the Config.Key of a seal of this kind, and false for other kinds.
func KeyOf(k string) (string, bool) {
	key, ok := strings.CutPrefix(k, kind)
	return Prefix + key, ok
}

// Config is the input of New.
type Config struct {
	Key string // Prefix and the key's ARN
	// Own are URLs of the installation with the root key. It does not serve calls while it starts.
	Own []string
	// Patience is how long the sealer repeats a call that gets no answer (default: a minute).
	Patience time.Duration
	// Progress is called before the sealer waits for the other KMS, and with "" after it. It may be nil.
	Progress func(step string, usual time.Duration)
}

// sealer encrypts the seal's key with a key of the other KMS, and stores the ciphertext.
type sealer struct {
	ctx          context.Context // ends the calls. rootkey.Sealer has none, because other sealers only read files.
	key          arn.ARN
	client       *kms.Client
	at           string // where the client calls, for messages
	retryTimeout time.Duration
	progress     func(step string, usual time.Duration)
}

// New returns a sealer that calls the other KMS until ctx ends. Credentials and endpoint come from AWS's environment variables and files.
func New(ctx context.Context, c Config) (rootkey.Sealer, error) {
	key, err := parse(c.Key)
	if err != nil {
		return nil, err
	}
	loaded, err := load(ctx, key.Region, os.Getenv(ProfileVariable))
	if err != nil {
		return nil, fmt.Errorf("%w: reading the AWS configuration: %w", ErrKMS, err)
	}
	s := &sealer{ctx: ctx, key: key, retryTimeout: cmp.Or(c.Patience, retryTimeout), progress: c.Progress}
	if s.progress == nil {
		s.progress = func(string, time.Duration) {}
	}
	s.client = kms.NewFromConfig(loaded, func(o *kms.Options) {
		o.Retryer = aws.NopRetryer{} // call repeats calls, and keeps their errors
	})
	endpoint := aws.ToString(s.client.Options().BaseEndpoint)
	if endpoint != "" && slices.Contains(c.Own, strings.TrimRight(endpoint, "/")) {
		return nil, fmt.Errorf("%w: the AWS environment variables and configuration files point to this installation, at %s", ErrItself, endpoint)
	}
	s.at = cmp.Or(endpoint, "AWS KMS in "+key.Region)
	return s, nil
}

// parse reads the name of a key. An alias could lead to another key later.
func parse(name string) (arn.ARN, error) {
	text, ok := strings.CutPrefix(name, Prefix)
	key, err := arn.Parse(text)
	if !ok || err != nil || key.Service != "kms" || key.Region == "" || !strings.HasPrefix(key.Resource, "key/") {
		return key, errName // without the name, which may be a passphrase
	}
	return key, nil
}

func (s *sealer) Kind() string { return kind + s.key.String() }

// NewKey decrypts the new ciphertext, because a missing permission would otherwise be noticed at the next start.
func (s *sealer) NewKey(root rootkey.Key, salt []byte, _ bool) (key secret.Bytes, stored []byte, err error) {
	made := make([]byte, 32)
	_, _ = rand.Read(made) // never returns an error
	err = s.call(func(ctx context.Context) error {
		out, err := s.client.Encrypt(ctx, &kms.EncryptInput{KeyId: aws.String(s.key.String()), Plaintext: made, EncryptionContext: encryptionContext(salt)})
		if err == nil {
			stored = out.CiphertextBlob
		}
		return err
	})
	if err != nil {
		return key, nil, err
	}
	if blob, err := keys.ParseBlob(stored); err == nil && keys.NewMarker(root.Derive).Check(&blob, nil) == nil {
		return key, nil, fmt.Errorf("%w, nor that of its copy: %s belongs to one of them", ErrItself, s.at)
	}
	key, err = s.ExistingKey(salt, stored)
	if err == nil && !key.Equal(secret.New(made)) {
		err = fmt.Errorf("%w: %s returned a different plaintext in an encryption test", ErrKMS, s.at)
	}
	return key, stored, err
}

func (s *sealer) ExistingKey(salt, stored []byte) (key secret.Bytes, err error) {
	err = s.call(func(ctx context.Context) error {
		out, err := s.client.Decrypt(ctx, &kms.DecryptInput{
			KeyId: aws.String(s.key.String()), CiphertextBlob: stored, EncryptionContext: encryptionContext(salt),
		})
		if err == nil {
			key = secret.New(out.Plaintext)
		}
		return err
	})
	return key, err
}

func (s *sealer) FormerKeys([]byte) iter.Seq2[secret.Bytes, error] {
	return func(func(secret.Bytes, error) bool) {}
}

// encryptionContext is what the other KMS's audit trail shows, and what its key policy can demand.
func encryptionContext(salt []byte) map[string]string {
	return map[string]string{"keyward": "root key", "salt": hex.EncodeToString(salt)}
}

// call repeats a call while the other KMS does not answer, or answers that it is not able to at the moment.
func (s *sealer) call(do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(s.ctx, s.retryTimeout)
	defer cancel()
	defer s.progress("", 0)
	s.progress("calling "+s.at+", which unlocks the root key", 0)
	var cause error
	backoff := delay.Backoff{First: maxRetryDelay / 16, Max: maxRetryDelay}
	for {
		_, err := s.client.Options().Credentials.Retrieve(ctx)
		if err == nil {
			err = do(ctx)
		} else if cause == nil && !isFromSTS(err) {
			return fmt.Errorf("%w: no credentials for %s in the AWS environment variables or configuration files: %w", ErrKMS, s.at, err)
		}
		switch {
		case err == nil:
			return nil
		case s.ctx.Err() != nil:
			return s.ctx.Err()
		case ctx.Err() == nil && retry.IsErrorRetryables(retry.DefaultRetryables).IsErrorRetryable(err) != aws.TrueTernary:
			return s.failure(err)
		case cause == nil:
			cause = s.failure(err)
			s.progress(fmt.Sprintf("trying again for up to %v: %v", s.retryTimeout, cause), 0)
		case ctx.Err() == nil: // later, err only says that the time is over
			cause = s.failure(err)
		}
		if !backoff.Sleep(ctx) {
			return fmt.Errorf("%w (tried for %v; %w)", cause, s.retryTimeout, ErrOutage)
		}
	}
}

// isFromSTS reports whether err is that of a call that assumes a role.
func isFromSTS(err error) bool {
	failed, ok := errors.AsType[*smithy.OperationError](err)
	return ok && failed.ServiceID == sts.ServiceID
}

// failure returns the other KMS's code and message, or why there is no answer.
func (s *sealer) failure(cause error) error {
	at := s.at
	if isFromSTS(cause) {
		at += ": assuming the role"
	}
	if answer, ok := errors.AsType[smithy.APIError](cause); ok {
		return fmt.Errorf("%w: %s: %s: %s", ErrKMS, at, answer.ErrorCode(), answer.ErrorMessage())
	}
	if unanswered, ok := errors.AsType[*url.Error](cause); ok {
		cause = unanswered.Err
	}
	return fmt.Errorf("%w: %s: %w", ErrKMS, at, cause)
}
