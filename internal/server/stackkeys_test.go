package server

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"golang.org/x/sync/errgroup"

	"keyward/internal/api/wire"
	"keyward/internal/keywardtest/must"
)

const stackKeyID = "1234abcd-12ab-34cd-56ef-1234567890ab"

// openWithStack starts a server whose emulator has a key for a principal, with two aliases. It
// answers as Moto 5.1 does for a stack's key, but lists the key on a second page.
func openWithStack(t *testing.T, account, principal string) *standalone {
	i, _ := openForwarding(t, func(w http.ResponseWriter, r *http.Request) {
		body := string(must.Get(io.ReadAll(r.Body)))
		keyARN := "arn:aws:kms:us-east-1:" + account + ":key/" + stackKeyID

		switch operation := strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "TrentService."); {
		case operation == "ListAliases":
			_, _ = fmt.Fprintf(w, `{"Aliases": [{"AliasName": "alias/app", "TargetKeyId": %q},
				{"AliasName": "alias/second", "TargetKeyId": %q}]}`, stackKeyID, keyARN)
		case operation == "ListKeys" && !strings.Contains(body, "next"):
			_, _ = io.WriteString(w, `{"Keys": [], "NextMarker": "next"}`)
		case operation == "ListKeys":
			_, _ = fmt.Fprintf(w, `{"Keys": [{"KeyId": %q, "KeyArn": %q}], "NextMarker": null}`, stackKeyID, keyARN)
		case operation == "GetKeyPolicy":
			_, _ = fmt.Fprintf(w, `{"Policy": {"Version": "2012-10-17", "Statement": [{"Effect": "Allow",
				"Principal": {"AWS": "arn:aws:iam::%s:%s"}, "Action": "kms:*", "Resource": "*"}]}}`, account, principal)
		default:
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	return i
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

	t.Run("policy", func(t *testing.T) {
		i := openWithStack(t, account, "user/app")
		wantFailure(t, encryptWith(t, i, "alias/app"), "user/app does not exist")

		must.Value(iam.NewFromConfig(i.asAdministrator()).CreateUser(t.Context(), &iam.CreateUserInput{UserName: new("app")}))(t)
		wantFailure(t, encryptWith(t, i, "alias/app"), "AccessDeniedException")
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
