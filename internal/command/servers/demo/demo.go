// Package demo uses, breaks and repairs a custom key store on a temporary installation. For each step it prints the command
// that an operator would type, and the installation's answer.
package demo

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
)

// Config describes the installation.
type Config struct {
	Endpoint    string
	Region      string
	AccessKeyID string
	SecretKey   secret.Bytes
	// AdminPassword is the password of the administrator of StoreName's cluster.
	AdminPassword secret.Bytes
	StoreName     string
	// HSM runs `keyward cloudhsm-cli` with these arguments and this input, and returns its standard output.
	HSM func(ctx context.Context, args []string, input string) ([]byte, error)
	// Doctor runs `keyward doctor` and returns its standard output.
	Doctor func(ctx context.Context) ([]byte, error)
	// Program is the command with which the user has started keyward.
	Program string
	Out     io.Writer
	// Progress is called before each wait with its purpose and the time that it usually takes, and with "" at its end.
	Progress func(step string, usual time.Duration)
}

// connectTimeout limits how long the demo waits for the store to connect or disconnect.
const connectTimeout = 60 * time.Second

// Play runs all scenes. The store must be CONNECTED.
func Play(ctx context.Context, cfg Config) error {
	s := &stage{Config: cfg}
	for _, scene := range []func(context.Context) error{
		s.useTheStore, s.changeThePassword, s.lockTheUser, s.diagnose, s.repair, s.examine,
	} {
		if err := cmp.Or(scene(ctx), s.failed); err != nil {
			return err
		}
	}

	s.conclude()
	return s.failed
}

// conclusion is the end of the demo. %[1]s is the program.
const conclusion = `You saw a custom key store fail with AWS's error codes, the doctor find the cause, and
AWS's documented repair bring it back. The ciphertext from the start still decrypts.

Try next:
  %[1]s dev -- make test                         # run your tests against a temporary KMS
  %[1]s up --dev --data rehearsal                # run a key store; in a second terminal:
  %[1]s drill start --surprise --data rehearsal  # break it, and repair it yourself`

func (s *stage) conclude() {
	s.title("What this has shown")
	s.say(conclusion, terminal.Word(s.Program))
}

// stage is the state that the scenes share.
type stage struct {
	Config
	failed error // from writing to Out

	storeID, clusterID string
	keyID              string
	ciphertext         string // base64
}

const plaintext = "attack at dawn"

// Passwords of kmsuser. KMS replaces repairPassword when it connects.
const (
	changedPassword = "changedByHand1"
	repairPassword  = "repairPswd1"
	wrongPassword   = "notThePassword"
)

func (s *stage) useTheStore(ctx context.Context) error {
	s.title("A key store on a cluster of two HSMs")
	answer, err := s.call(ctx, "aws kms describe-custom-key-stores", "TrentService.DescribeCustomKeyStores", members{"CustomKeyStoreName": s.StoreName})
	if err != nil {
		return err
	}
	store, err := firstStore(answer)
	if err != nil {
		return err
	}
	s.storeID, s.clusterID = store.CustomKeyStoreId, store.CloudHsmClusterId

	s.title("A KMS key whose key material never leaves the HSMs")
	answer, err = s.call(ctx, "aws kms create-key --origin AWS_CLOUDHSM --custom-key-store-id "+s.storeID,
		"TrentService.CreateKey", members{"Origin": "AWS_CLOUDHSM", "CustomKeyStoreId": s.storeID})
	if err != nil {
		return err
	}
	var created struct{ KeyMetadata struct{ KeyId string } }
	if err := answer.into(&created); err != nil {
		return err
	}
	s.keyID = created.KeyMetadata.KeyId

	answer, err = s.call(ctx, "aws kms encrypt --key-id "+s.keyID+" --plaintext fileb://<(printf '"+plaintext+"')",
		"TrentService.Encrypt", members{"KeyId": s.keyID, "Plaintext": base64.StdEncoding.EncodeToString([]byte(plaintext))})
	if err != nil {
		return err
	}
	var sealed struct{ CiphertextBlob string }
	if err := answer.into(&sealed); err != nil {
		return err
	}
	s.ciphertext = sealed.CiphertextBlob
	return s.decrypt(ctx)
}

// decrypt decrypts the ciphertext of the first scene and checks the plaintext.
func (s *stage) decrypt(ctx context.Context) error {
	answer, err := s.call(ctx, "aws kms decrypt --ciphertext-blob fileb://<(base64 -d <<< $CIPHERTEXT)",
		"TrentService.Decrypt", members{"CiphertextBlob": s.ciphertext})
	if err != nil {
		return err
	}
	var opened struct{ Plaintext []byte }
	if err := answer.into(&opened); err != nil {
		return err
	}
	if string(opened.Plaintext) != plaintext {
		return errors.New("the decrypted data does not match the original plaintext")
	}
	s.say("$ base64 -d <<< $PLAINTEXT\n%s", opened.Plaintext)
	return nil
}

func (s *stage) changeThePassword(ctx context.Context) error {
	s.title("Break it: change the kmsuser password without updating KMS")
	if err := s.disconnect(ctx); err != nil {
		return err
	}
	if err := s.setPassword(ctx, changedPassword); err != nil {
		return err
	}
	if err := s.refusedUse(ctx); err != nil {
		return err
	}
	return s.connect(ctx, "FAILED", "INVALID_CREDENTIALS")
}

// refusedUse shows that the key cannot be used while its store is not connected.
func (s *stage) refusedUse(ctx context.Context) error {
	_, err := s.call(ctx, "aws kms decrypt --ciphertext-blob fileb://<(base64 -d <<< $CIPHERTEXT)",
		"TrentService.Decrypt", members{"CiphertextBlob": s.ciphertext})
	return expect(err, "KMSInvalidStateException")
}

func (s *stage) lockTheUser(ctx context.Context) error {
	s.title("Break it further: five failed logins lock the user")
	var lines []line
	for range 5 {
		lines = append(lines, line{text: "login --username kmsuser --role crypto-user", typed: []string{wrongPassword}, fails: true})
	}
	if err := s.shell(ctx, append(lines, line{text: "user list"})...); err != nil {
		return err
	}
	s.say("Now even the correct password is rejected:")
	if err := s.disconnect(ctx); err != nil {
		return err
	}
	if err := s.update(ctx, changedPassword); err != nil {
		return err
	}
	return s.connect(ctx, "FAILED", "USER_LOCKED_OUT")
}

// diagnose shows how the doctor finds the cause, and which repair it prints.
func (s *stage) diagnose(ctx context.Context) error {
	s.title("Diagnose the broken key store")
	err := s.doctor(ctx)
	if ended, ok := errors.AsType[*exec.ExitError](err); ok && ended.ExitCode() == statusBroken {
		return nil
	}
	return cmp.Or(err, errors.New("keyward doctor did not detect the broken key store"))
}

// statusBroken is the doctor's exit status for a broken key store.
const statusBroken = 1

func (s *stage) repair(ctx context.Context) error {
	s.title("Repair it as the AWS guide describes: disconnect, reset the password, update, connect")
	if err := s.disconnect(ctx); err != nil {
		return err
	}
	if err := s.setPassword(ctx, repairPassword); err != nil {
		return err
	}
	if err := s.update(ctx, repairPassword); err != nil {
		return err
	}
	if err := s.connect(ctx, "CONNECTED", ""); err != nil {
		return err
	}
	return s.decrypt(ctx)
}

// examine shows that everything on which the key store depends is well.
func (s *stage) examine(ctx context.Context) error {
	s.title("Verify the repair")
	return s.doctor(ctx)
}

// verdict returns the summary and the key store from a healthy report. The rest is advice about
// an installation that is about to be deleted.
func verdict(report string) string {
	paragraphs := strings.SplitAfterN(report, "\n\n", 3)
	if len(paragraphs) < 3 {
		return report
	}
	return paragraphs[0] + paragraphs[1] + "…"
}

func (s *stage) doctor(ctx context.Context) error {
	s.Progress("the doctor is examining the key store", 0)
	out, err := s.Doctor(ctx)
	s.Progress("", 0)
	if err != nil {
		s.say("$ keyward doctor\n%s", out)
		return fmt.Errorf("keyward doctor: %w", err)
	}

	s.say("$ keyward doctor\n%s", verdict(string(out)))
	return nil
}

func (s *stage) disconnect(ctx context.Context) error {
	_, err := s.call(ctx, "aws kms disconnect-custom-key-store --custom-key-store-id "+s.storeID,
		"TrentService.DisconnectCustomKeyStore", members{"CustomKeyStoreId": s.storeID})
	if err != nil {
		return err
	}
	_, err = s.settle(ctx, "DISCONNECTING")
	return err
}

func (s *stage) update(ctx context.Context, password string) error {
	_, err := s.call(ctx, "aws kms update-custom-key-store --custom-key-store-id "+s.storeID+" --key-store-password "+password,
		"TrentService.UpdateCustomKeyStore", members{"CustomKeyStoreId": s.storeID, "KeyStorePassword": password})
	return err
}

// connect connects the store and checks the resulting state and error code.
func (s *stage) connect(ctx context.Context, state, code string) error {
	_, err := s.call(ctx, "aws kms connect-custom-key-store --custom-key-store-id "+s.storeID,
		"TrentService.ConnectCustomKeyStore", members{"CustomKeyStoreId": s.storeID})
	if err != nil {
		return err
	}
	answer, err := s.settle(ctx, "CONNECTING")
	if err != nil {
		return err
	}
	s.say("$ aws kms describe-custom-key-stores --custom-key-store-id %s", s.storeID)
	s.show(answer)
	store, err := firstStore(answer)
	if err != nil {
		return err
	}
	if store.ConnectionState != state || store.ConnectionErrorCode != code {
		return fmt.Errorf("the key store is %s %s, expected %s %s", store.ConnectionState, store.ConnectionErrorCode, state, code)
	}
	return nil
}

// settle polls until the store is no longer in the given state.
func (s *stage) settle(ctx context.Context, state string) (answer, error) {
	s.Progress("the key store is "+state, 0)
	defer s.Progress("", 0)
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	for {
		a, err := s.send(ctx, "TrentService.DescribeCustomKeyStores", members{"CustomKeyStoreId": s.storeID})
		if err != nil {
			return nil, err
		}
		store, err := firstStore(a)
		if err != nil || store.ConnectionState != state {
			return a, err
		}
		if !delay.Sleep(ctx, 100*time.Millisecond) {
			return nil, fmt.Errorf("the key store is still %s: %w", state, ctx.Err())
		}
	}
}

type storeEntry struct {
	CustomKeyStoreId, CloudHsmClusterId, ConnectionState, ConnectionErrorCode string
}

func firstStore(a answer) (storeEntry, error) {
	var page struct{ CustomKeyStores []storeEntry }
	if err := a.into(&page); err != nil {
		return storeEntry{}, err
	}
	if len(page.CustomKeyStores) == 0 {
		return storeEntry{}, errors.New("the response lists no key store")
	}
	return page.CustomKeyStores[0], nil
}

// setPassword changes kmsuser's password in the HSMs, as their admin.
func (s *stage) setPassword(ctx context.Context, password string) error {
	return s.shell(ctx,
		line{text: "login --username admin --role admin", typed: []string{string(s.AdminPassword.Expose())}},
		line{text: "user change-password --username kmsuser --role crypto-user", typed: []string{password, password}},
		line{text: "logout"})
}
