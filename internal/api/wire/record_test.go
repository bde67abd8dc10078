package wire_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/google/uuid"

	"keyward/internal/api/audit"
)

// signedPost sends a signed request to a KMS operation and returns the status.
func (w *world) signedPost(t *testing.T, operation, body, agent string) int {
	t.Helper()
	r := w.post(t, strings.NewReader(body), len(body))
	r.Header.Set("X-Amz-Target", "TrentService."+operation)
	r.Header.Set("User-Agent", agent)
	w.sign(t, r, body, "kms", nil)
	status, _ := exchange(t, r)
	return status
}

func TestRefusalsOfAuthenticatedCallersAreRecorded(t *testing.T) {
	w := newWorld(t)
	for _, c := range []struct{ operation, body, want string }{
		{"Encrypt", `{"KeyId":`, `"errorCode":"SerializationException"`},
		{"Encrypt", `{"KeyId":"k"}`, `"errorCode":"ValidationException","errorMessage":"1 validation error detected: Value null at 'plaintext'`},
		{"TagResource", `{"KeyId":"k","Tags":[{"TagKey":"a","TagValue":"b"}]}`,
			`"errorCode":"NotFoundException","errorMessage":"Key 'k' does not exist","requestParameters":{"keyId":"k","tags":[{"tagKey":"a","tagValue":"b"}]}`},
		{"Encrypt", `{"KeyId":"` + strings.Repeat("x", 4000) + `","Plaintext":"AA=="}`, `"errorMessage":"1 validation error detected: Value 'xxx`},
	} {
		before := len(w.events())
		if status := w.signedPost(t, c.operation, c.body, "agent"); status != http.StatusBadRequest {
			t.Errorf("%s: status %d", c.operation, status)
		}
		events := w.events()
		if len(events) != before+1 || !strings.Contains(events[before], c.want) || len(events[before]) > 2500 {
			t.Errorf("%s: %v", c.operation, events[before:])
		} else if strings.Contains(events[before], `"responseElements":{`) {
			t.Errorf("%s was refused and has response elements: %s", c.operation, events[before])
		}
	}
}

func TestStrangersLeaveNoEvent(t *testing.T) {
	w := newWorld(t)
	status, _ := exchange(t, w.post(t, strings.NewReader("{}"), 2))
	if status != http.StatusBadRequest || w.signedPost(t, "Nothing", "{}", "agent") != http.StatusBadRequest {
		t.Error("an unsigned request or an unknown operation was served")
	}
	if events := w.events(); len(events) != 0 {
		t.Errorf("recorded %v", events)
	}
}

func TestEventsHoldNothingForbidden(t *testing.T) {
	w := newWorld(t)
	agent := strings.Repeat("a", 2000)
	w.signedPost(t, "Encrypt", `{"KeyId":"k","Plaintext":"bWFya2Vy","GrantTokens":["marker-token"]}`, agent)
	w.signedPost(t, "Encrypt", `{"KeyId":"k","Plaintext":"bWFya2Vy","GrantTokens":["`+strings.Repeat("marker", 2000)+`"]}`, "agent")
	events := w.events()
	if len(events) != 2 || !strings.Contains(events[1], "'grantTokens'") {
		t.Fatalf("%v", events)
	}
	if all := strings.Join(events, ""); strings.Contains(all, "marker") || strings.Contains(all, "bWFya2Vy") {
		t.Errorf("an event holds a plaintext or a grant token: %s", all)
	}
	if !strings.Contains(events[0], `"userAgent":"`+agent[:1024]+`"`) {
		t.Error("the user agent is not cut at 1024 bytes")
	}
}

func TestOverTLSAndHTTP2(t *testing.T) {
	w := newWorld(t)
	server := httptest.NewUnstartedServer(w.handler)
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	c := w.config()
	c.HTTPClient = server.Client()
	c.BaseEndpoint = &server.URL
	out, err := kms.NewFromConfig(c).Encrypt(t.Context(), &kms.EncryptInput{KeyId: aws.String("k"), Plaintext: []byte("x")})
	if err != nil || string(out.CiphertextBlob) != "x" {
		t.Errorf("got %v, %v", out, err)
	}
}

func TestCallOutlastsItsClient(t *testing.T) {
	w := newWorld(t)
	server := httptest.NewServer(http.HandlerFunc(func(answer http.ResponseWriter, r *http.Request) {
		request, leave := context.WithCancel(r.Context())
		leave() // as net/http does when the client closes its connection
		w.handler.ServeHTTP(answer, r.WithContext(request))
	}))
	defer server.Close()
	users := iam.NewFromConfig(w.config(), func(o *iam.Options) { o.BaseEndpoint = &server.URL })
	if _, err := users.CreateUser(t.Context(), &iam.CreateUserInput{UserName: new("alice")}); err != nil {
		t.Errorf("the call was not completed: %v", err)
	}
}

// lateRecorder keeps the IDs of all events, each with a copy for another account. It reports for successes that it took too long.
type lateRecorder chan [3]string

func (ids lateRecorder) Record(_ context.Context, e *audit.Event) error {
	e.Share("444455556666", uuid.NewString)
	if ids <- [3]string{e.ID, e.Copies[0].ID, e.SharedID}; e.ErrorCode == "" {
		return context.DeadlineExceeded
	}
	return nil
}

func TestLateEventHasItsOwnID(t *testing.T) {
	ids := make(lateRecorder, 2)
	if status := newWorldWith(t, ids).signedPost(t, "ListKeys", "{}", "agent"); status != http.StatusInternalServerError {
		t.Fatalf("status %d", status)
	}
	if success, failure := <-ids, <-ids; success[0] == failure[0] || success[1] == failure[1] || success[2] == failure[2] {
		t.Errorf("the events have the IDs %s and %s", success, failure)
	}
}
