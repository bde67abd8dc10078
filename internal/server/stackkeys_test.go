package server

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"golang.org/x/sync/errgroup"

	"keyward/internal/api/wire"
	"keyward/internal/keywardtest/must"
)

const stackKeyID = "1234abcd-12ab-34cd-56ef-1234567890ab"

// stack is a key with two aliases in an emulator.
type stack struct {
	account, principal string
	keyID              atomic.Value
	metadata           atomic.Value // of DescribeKey, which fails without it
}

func openWithStack(t *testing.T, account, principal string) *standalone {
	return (&stack{account: account, principal: principal}).open(t)
}

// open starts a server whose emulator answers as Moto 5.1 does for a stack's key, but lists the key
// on a second page.
func (s *stack) open(t *testing.T) *standalone {
	s.keyID.Store(stackKeyID)

	i, _ := openForwarding(t, func(w http.ResponseWriter, r *http.Request) {
		body := string(must.Get(io.ReadAll(r.Body)))
		id := s.keyID.Load().(string)
		metadata, _ := s.metadata.Load().(string)
		keyARN := "arn:aws:kms:us-east-1:" + s.account + ":key/" + id

		switch operation := strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "TrentService."); {
		case operation == "ListAliases":
			_, _ = fmt.Fprintf(w, `{"Aliases": [{"AliasName": "alias/app", "TargetKeyId": %q},
				{"AliasName": "alias/second", "TargetKeyId": %q}]}`, id, keyARN)
		case operation == "ListKeys" && !strings.Contains(body, "next"):
			_, _ = io.WriteString(w, `{"Keys": [], "NextMarker": "next"}`)
		case operation == "ListKeys":
			_, _ = fmt.Fprintf(w, `{"Keys": [{"KeyId": %q, "KeyArn": %q}], "NextMarker": null}`, id, keyARN)
		case operation == "GetKeyPolicy":
			_, _ = fmt.Fprintf(w, `{"Policy": {"Version": "2012-10-17", "Statement": [{"Effect": "Allow",
				"Principal": {"AWS": "arn:aws:iam::%s:%s"}, "Action": "kms:*", "Resource": "*"}]}}`, s.account, s.principal)
		case operation == "DescribeKey" && metadata != "":
			_, _ = fmt.Fprintf(w, `{"KeyMetadata": {%s}}`, metadata)
		default:
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	return i
}

func describe(t *testing.T, i *standalone, key string) (*types.KeyMetadata, error) {
	out, err := kms.NewFromConfig(i.asAdministrator()).DescribeKey(t.Context(), &kms.DescribeKeyInput{KeyId: &key})
	if err != nil {
		return nil, err
	}
	return out.KeyMetadata, nil
}

func encryptWith(t *testing.T, i *standalone, key string) error {
	_, err := kms.NewFromConfig(i.asAdministrator()).Encrypt(t.Context(), &kms.EncryptInput{KeyId: &key, Plaintext: []byte("x")})
	return err
}

func wantFailure(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an error with %q", err, text)
	}
}

func TestStackKeys(t *testing.T) {
	const account = "111122223333"

	t.Run("concurrent", func(t *testing.T) {
		i := openWithStack(t, account, "root")

		var clients errgroup.Group
		for _, name := range []string{stackKeyID, "alias/app", "alias/second", stackKeyID, "alias/app"} {
			clients.Go(func() error { return encryptWith(t, i, name) })
		}
		must.Do(t, clients.Wait())
		wantFailure(t, encryptWith(t, i, "alias/absent"), "NotFoundException")
	})

	t.Run("absent principal", func(t *testing.T) {
		i := openWithStack(t, account, "role/app-1A2B3C")
		wantFailure(t, encryptWith(t, i, "alias/app"), "AccessDeniedException")
	})

	t.Run("another partition", func(t *testing.T) {
		i := openWithStack(t, account, `user/a"}, "Action": "kms:*", "Resource": "*"},
			{"Effect": "Allow", "Principal": {"AWS": "arn:aws-cn:iam::111122223333:root`)
		wantFailure(t, encryptWith(t, i, "alias/app"), "cannot copy")
	})

	t.Run("policy", func(t *testing.T) {
		i := openWithStack(t, account, `root"}, "Unknown": {"a": "b`)
		wantFailure(t, encryptWith(t, i, "alias/app"), "MalformedPolicyDocumentException")
	})

	t.Run("recreated", func(t *testing.T) {
		s := &stack{account: account, principal: "root"}
		i := s.open(t)
		must.Do(t, encryptWith(t, i, "alias/app"))

		// A test has moved one alias to its own key, where it stays.
		client := kms.NewFromConfig(i.asAdministrator())
		own := must.Value(client.CreateKey(t.Context(), &kms.CreateKeyInput{}))(t).KeyMetadata.KeyId
		must.Value(client.UpdateAlias(t.Context(), &kms.UpdateAliasInput{AliasName: new("alias/second"), TargetKeyId: own}))(t)

		for _, id := range []string{"2" + stackKeyID[1:], "3" + stackKeyID[1:]} {
			s.keyID.Store(id)
			for alias, want := range map[string]string{"alias/app": id, "alias/second": *own} {
				if got := *must.Value(describe(t, i, alias))(t).KeyId; got != want {
					t.Errorf("%s points to %s instead of %s", alias, got, want)
				}
			}
		}

		// That alias does not depend on whether the stack's next key can be copied.
		s.keyID.Store("4" + stackKeyID[1:])
		s.metadata.Store(`"KeySpec": "SM2"`)
		must.Do(t, encryptWith(t, i, "alias/second"))
	})

	t.Run("account", func(t *testing.T) {
		i := openWithStack(t, "123456789012", "root")
		for _, name := range []string{"alias/app", "arn:aws:kms:us-east-1:123456789012:key/" + stackKeyID} {
			wantFailure(t, encryptWith(t, i, name), "--account 123456789012")
		}
	})

	t.Run("deleted", func(t *testing.T) {
		i := openWithStack(t, account, "root")
		client := kms.NewFromConfig(i.asAdministrator())

		// keyward's own alias/second stays deleted, too.
		own := must.Value(client.CreateKey(t.Context(), &kms.CreateKeyInput{}))(t).KeyMetadata.KeyId
		must.Value(client.CreateAlias(t.Context(), &kms.CreateAliasInput{AliasName: new("alias/second"), TargetKeyId: own}))(t)

		for _, alias := range []string{"alias/second", "alias/app"} {
			must.Do(t, encryptWith(t, i, alias))
			must.Value(client.DeleteAlias(t.Context(), &kms.DeleteAliasInput{AliasName: &alias}))(t)
		}
		for _, alias := range []string{"alias/second", "alias/app"} {
			wantFailure(t, encryptWith(t, i, alias), "NotFoundException")
		}
	})
}

func TestStackKeyKeepsTypeAndState(t *testing.T) {
	const symmetric = "SYMMETRIC_DEFAULT ENCRYPT_DECRYPT "

	for metadata, want := range map[string]string{
		``: symmetric + "Enabled AWS_KMS",
		`"KeySpec": "ECC_NIST_P256", "KeyUsage": "SIGN_VERIFY"`:                  "ECC_NIST_P256 SIGN_VERIFY Enabled AWS_KMS",
		`"CustomerMasterKeySpec": "HMAC_256", "KeyUsage": "GENERATE_VERIFY_MAC"`: "HMAC_256 GENERATE_VERIFY_MAC Enabled AWS_KMS",
		`"KeyState": "Disabled"`:                                    symmetric + "Disabled AWS_KMS",
		`"KeyState": "Enabled", "Enabled": false`:                   symmetric + "Disabled AWS_KMS",
		`"KeyState": "PendingImport"`:                               symmetric + "PendingImport EXTERNAL",
		`"KeyState": "PendingDeletion", "DeletionDate": 4102444800`: symmetric + "PendingDeletion AWS_KMS 2100",
		`"KeyState": "Unavailable"`:                                 "KMSInvalidStateException",
		`"KeySpec": "SM2", "KeyUsage": "SIGN_VERIFY"`:               "UnsupportedOperationException",
	} {
		s := &stack{account: "111122223333", principal: "root"}
		s.metadata.Store(metadata)
		i := s.open(t)

		k, err := describe(t, i, "alias/app")
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(k.KeySpec, " ", k.KeyUsage, " ", k.KeyState, " ", k.Origin)
		}
		if err == nil && k.DeletionDate != nil {
			got += fmt.Sprint(" ", k.DeletionDate.UTC().Year())
		}
		if !strings.Contains(got, want) {
			t.Errorf("with %s: got %s, want %s", metadata, got, want)
		}

		if encrypts := encryptWith(t, i, stackKeyID) == nil; encrypts != (metadata == "") {
			t.Errorf("with %s: encrypts is %v", metadata, encrypts)
		}
	}
}

func TestHealthOfBothServers(t *testing.T) {
	var answer atomic.Value
	i, emulator := openForwarding(t, func(w http.ResponseWriter, _ *http.Request) {
		var status int
		var body string
		must.Get(fmt.Sscanf(answer.Load().(string), "%d %s", &status, &body))
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	})

	check := func(status int, texts ...string) {
		t.Helper()
		response := must.Value(http.Get(i.endpoint.URL + "/_localstack/health"))(t)
		defer func() { must.Do(t, response.Body.Close()) }()

		body := string(must.Get(io.ReadAll(response.Body)))
		for _, text := range texts {
			if response.StatusCode != status || !strings.Contains(body, text) {
				t.Errorf("after %q: status %d, and %q lacks %q", answer.Load(), response.StatusCode, body, text)
			}
		}
	}

	answer.Store(`200 {"services":{"s3":"available","kms":"disabled"},"edition":"community"}`)
	check(http.StatusOK, `"kms": "running", "s3": "available"`, `"kms": "available"`, `"edition": "community"`)

	answer.Store(`404 <Error>NoSuchBucket</Error>`)
	check(http.StatusOK, localStackReady)

	answer.Store(`503 {}`)
	check(http.StatusServiceUnavailable, "error")
	emulator.Close()
	check(http.StatusServiceUnavailable, "error")
}

func TestEmulatorErrorsAreReportedAndForwarded(t *testing.T) {
	body := `{"message": "The role cannot be assumed.", "more": "` + strings.Repeat("x", 5000) + `"}`
	i, _ := openForwarding(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, body, http.StatusBadRequest) })

	var reported atomic.Value
	i.common.Finished = func(o wire.Outcome) { reported.Store(o.EmulatorError) }

	response := must.Value(http.Get(i.endpoint.URL + "/functions"))(t)
	defer func() { must.Do(t, response.Body.Close()) }()

	if got := string(must.Get(io.ReadAll(response.Body))); got != body+"\n" || reported.Load() != "The role cannot be assumed." {
		t.Errorf("forwarded %d of %d bytes, and reported %q", len(got), len(body), reported.Load())
	}
}
