package server

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"

	"keyward/internal/keywardtest/must"
)

// emulated is the status of every response from the emulator in TestForwardDestinations.
const emulated = http.StatusTeapot

// openForwarding starts a test server with an emulator behind it.
func openForwarding(t *testing.T, emulator http.HandlerFunc) (*standalone, *httptest.Server) {
	behind := httptest.NewServer(emulator)
	t.Cleanup(behind.Close)

	config := testConfig(t)
	config.Dev = true
	config.Forward = must.Get(url.Parse(behind.URL))

	i := must.Value(open(t.Context(), config))(t)
	t.Cleanup(func() { must.Do(t, i.close()) })
	must.Do(t, i.listen(t.Context()))
	return i, behind
}

// sendRaw sends text that no HTTP client has normalized.
func sendRaw(t *testing.T, i *standalone, text string) net.Conn {
	conn := must.Value(net.Dial("tcp", i.dial))(t)
	t.Cleanup(func() { _ = conn.Close() })

	must.Value(io.WriteString(conn, strings.ReplaceAll(text, "\n", "\r\n")))(t)
	return conn
}

func signedFor(service string) string {
	return "Authorization: AWS4-HMAC-SHA256 Credential=test/20260101/us-east-1/" + service +
		"/aws4_request, SignedHeaders=host, Signature=0\n"
}

func TestForwardDestinations(t *testing.T) {
	i, _ := openForwarding(t, func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).EnableFullDuplex()
		w.WriteHeader(emulated)
		_, _ = io.Copy(w, r.Body)
	})

	const (
		form      = "Content-Type: application/x-www-form-urlencoded\n"
		presigned = "X-Amz-Credential=test%2F20260101%2Fus-east-1%2F"
		local     = "Origin: http://localhost:3000\n"
		website   = "Origin: https://site.test\n"
		browser   = "User-Agent: Mozilla/5.0\n"
	)
	type request struct {
		line, headers, body, host string
		want                      int
	}
	requests := map[string]request{
		"S3":                     {line: "PUT /bucket/key", headers: signedFor("s3"), body: "text", want: emulated},
		"presigned S3":           {line: "GET /bucket/key?" + presigned + "s3%2Faws4_request", want: emulated},
		"unsigned S3":            {line: "GET /bucket/key", want: emulated},
		"unsigned list":          {line: "GET /?list-type=2", host: "bucket.s3.localhost", want: emulated},
		"bucket like a page":     {line: "GET /console/", headers: signedFor("s3"), want: emulated},
		"old presigned URL":      {line: "GET /metrics?AWSAccessKeyId=test&Signature=0", want: emulated},
		"path like the sign-in":  {line: "GET /v1/apis", want: emulated},
		"unsigned DynamoDB":      {line: "POST /", headers: "X-Amz-Target: DynamoDB_20120810.Scan\n", want: emulated},
		"EC2":                    {line: "POST /", headers: signedFor("ec2") + form, body: "a=b", want: emulated},
		"tags":                   {line: "POST /", headers: signedFor("tagging"), want: emulated},
		"the emulator's own API": {line: "GET /moto-api/data.json", want: emulated},
		"unsigned SNS": {
			line: "POST /", headers: form, body: "Action=GetUser&Version=2010-03-31", want: emulated,
		},
		"large form": {
			line: "POST /api", headers: form, body: strings.Repeat("a", 1<<20+1), want: emulated,
		},

		"unsigned KMS": {line: "POST /", headers: "X-Amz-Target: TrentService.ListKeys\n", want: 400},
		"KMS signed for S3": {
			line: "POST /", headers: signedFor("s3") + "X-Amz-Target: TrentService.ListKeys\n", want: 400,
		},
		"KMS in CBOR": {
			line: "POST /service/TrentService/operation/ListKeys", headers: "Smithy-Protocol: rpc-v2-cbor\n",
			want: 400,
		},
		"presigned STS": {
			line: "GET /?Action=GetCallerIdentity&Version=2011-06-15&" + presigned + "sts%2Faws4_request",
			want: 403,
		},
		"unsigned STS": {
			line: "POST /", headers: form, body: "Action=GetCallerIdentity&Version=2011-06-15", want: 403,
		},
		"STS signed for SNS": {
			line: "POST /", headers: signedFor("sns") + form, body: "Action=AssumeRole&Version=2011-06-15",
			want: 400,
		},
		"preflight for KMS":     {line: "OPTIONS /", headers: local, want: 400},
		"IAM without a version": {line: "GET /?Action=ListUsers", want: 403},
		"keyward's EC2":         {line: "POST /", headers: signedFor("ec2") + "User-Agent: keyward\n", want: 403},
		"the console's EC2":     {line: "POST /", headers: signedFor("ec2") + local, want: 403},
		"console":               {line: "GET /console/", want: 200},
		"sign-in":               {line: "POST /v1/token", want: 400},
		"readiness":             {line: "GET /readyz", want: 200},
		"LocalStack's health":   {line: "GET /_localstack/health", want: 200},

		"Moto's reset":       {line: "POST /moto-api/reset", want: 501},
		"MiniStack's reset":  {line: "POST /_ministack/reset", want: 501},
		"floci's reset":      {line: "POST /_floci/state/reset", want: 501},
		"floci's short one":  {line: "POST /state/reset", want: 501},
		"object named reset": {line: "PUT /state/reset", want: emulated},
		"upload named reset": {line: "POST /state/reset?uploads", want: emulated},
		"LocalStack's reset": {line: "POST /_localstack/state/reset", want: 501},

		"local script":    {line: "PUT /bucket/key", headers: local, want: emulated},
		"local preflight": {line: "OPTIONS /bucket/key", headers: local, want: emulated},
		"local image":     {line: "GET /bucket/key", headers: "Referer: http://localhost/\n", want: emulated},
		"hidden referrer": {line: "GET /bucket/key", headers: "Sec-Fetch-Site: same-site\n", want: emulated},
		"form":            {line: "POST /", headers: website + form, body: "Action=Publish", want: 403},
		"preflight":       {line: "OPTIONS /bucket/key", headers: website, want: 403},
		"signed script":   {line: "PUT /bucket/key", headers: signedFor("s3") + website, want: 403},
		"image":           {line: "GET /bucket/key", headers: "Sec-Fetch-Site: cross-site\n", want: 403},
		"sandboxed frame": {line: "POST /api", headers: "Origin: null\nReferer: http://localhost/\n", want: 403},
		"rebinding":       {line: "GET /bucket/key", headers: browser, host: "site.test", want: 403},
		"rebinding HEAD":  {line: "HEAD /bucket/key", headers: browser, host: "site.test", want: 403},
	}
	for _, service := range strings.Fields("kms iam sts cloudhsm cloudtrail signin keyward") {
		requests[service] = request{line: "PUT /any", headers: signedFor(service), want: 400}
	}

	for name, r := range requests {
		t.Run(name, func(t *testing.T) {
			conn := sendRaw(t, i, fmt.Sprintf("%s HTTP/1.1\nHost: %s\nContent-Length: %d\n%s\n%s",
				r.line, cmp.Or(r.host, i.dial), len(r.body), r.headers, r.body))

			method, _, _ := strings.Cut(r.line, " ")
			response := must.Value(http.ReadResponse(bufio.NewReader(conn), &http.Request{Method: method}))(t)
			body := string(must.Value(io.ReadAll(response.Body))(t))
			must.Do(t, response.Body.Close())

			if response.StatusCode != r.want || r.want == emulated && body != r.body {
				t.Errorf("got status %d with %.200q, want status %d", response.StatusCode, body, r.want)
			}

			sandboxed := response.Header.Get("Content-Security-Policy") == "sandbox"
			if strings.HasPrefix(name, "local ") && !sandboxed {
				t.Errorf("a browser could run the emulator's content as the console: %v", response.Header)
			}
		})
	}
}

func TestForwardChangesNothing(t *testing.T) {
	const target = "/bucket//a%2Fb/../c+d?uploads&x=1;y=%zz"

	i, _ := openForwarding(t, func(w http.ResponseWriter, r *http.Request) {
		got := fmt.Sprint(r.Host, " ", r.RequestURI, " ", r.Header)
		want := "s3.test:4566 " + target + " map[Content-Length:[4] Expect:[100-continue] X-Forwarded-For:[192.0.2.1]]"
		if body, _ := io.ReadAll(r.Body); got != want || string(body) != "text" {
			t.Errorf("the emulator got %s with %q, want %s", got, body, want)
		}

		w.Header()["Content-Type"] = nil
		w.Header()["x-amz-meta-owner"] = []string{"Alice"}
		w.Header().Set("Date", "today")
		_, _ = io.WriteString(w, "<html>")
	})

	conn := sendRaw(t, i, "PUT "+target+" HTTP/1.1\nHost: s3.test:4566\nConnection: close\n"+
		"X-Forwarded-For: 192.0.2.1\nExpect: 100-continue\nContent-Length: 4\n\ntext")
	got := strings.ReplaceAll(string(must.Value(io.ReadAll(conn))(t)), "\r", "")

	const want = "HTTP/1.1 100 Continue\n\nHTTP/1.1 200 OK\nContent-Length: 6\nDate: today\n" +
		"x-amz-meta-owner: Alice\nConnection: close\n\n<html>"
	if got != want {
		t.Errorf("got the response %q, want %q", got, want)
	}
}

// The upload never ends, so the emulator sees its beginning only if it is streamed.
func TestForwardStreamsUntilShutdown(t *testing.T) {
	begun := make(chan struct{})
	i, _ := openForwarding(t, func(_ http.ResponseWriter, r *http.Request) {
		if _, err := io.CopyN(io.Discard, r.Body, 32<<10); err != nil {
			t.Error(err)
		}
		close(begun)
		_, _ = io.Copy(io.Discard, r.Body)
	})

	sendRaw(t, i, "PUT /bucket/key HTTP/1.1\nHost: localhost\nContent-Length: 1000000000\n\n"+
		strings.Repeat("a", 64<<10))
	<-begun

	must.Do(t, i.close())
}

func TestForwardWithoutEmulator(t *testing.T) {
	i, emulator := openForwarding(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	config := i.asAdministrator()
	config.RetryMaxAttempts = 1

	expect := func(status int, cause string) {
		t.Helper()

		_, err := s3.NewFromConfig(config).ListBuckets(t.Context(), nil)
		failure, ok := errors.AsType[smithy.APIError](err)
		if !ok || failure.ErrorCode() != "EmulatorUnavailable" ||
			!strings.Contains(err.Error(), fmt.Sprint("StatusCode: ", status)) ||
			!strings.Contains(failure.ErrorMessage(), cause) {
			t.Errorf("got %v, want status %d because of %q", err, status, cause)
		}
		must.Value(kms.NewFromConfig(config).ListKeys(t.Context(), nil))(t)
	}

	expect(http.StatusBadGateway, emulator.URL)

	emulator.Close()
	expect(http.StatusFailedDependency, "connection refused")

	conn := sendRaw(t, i, "PUT /bucket/key HTTP/1.1\nHost: localhost\nContent-Length: 4\n\ntext")
	if response := must.Value(io.ReadAll(conn))(t); !strings.Contains(string(response), "Connection: close") {
		t.Errorf("the connection would be reused after an unread body: %s", response)
	}

	i.common.Forward.Host = i.dial
	expect(http.StatusFailedDependency, "own address")
}
