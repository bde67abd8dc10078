package bucket

import (
	"bytes"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

func TestMain(m *testing.M) {
	firstBackoff = 0
	m.Run()
}

func open(t *testing.T, endpoint, settings string) *Bucket {
	file := writeFile(t, keys+"AWS_ENDPOINT_URL="+endpoint+"\n"+settings)
	return must.Value(Open("s3://backups/prod", file, noEnv))(t)
}

// serve returns a bucket whose requests go to handler over TLS, and checks their headers.
func serve(t *testing.T, handler http.HandlerFunc) *Bucket {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		headers := fmt.Sprint(r.Header)
		if strings.Contains(headers, "Checksum") || strings.Contains(headers, "Trailer") ||
			r.Header.Get("X-Amz-Expected-Bucket-Owner") != "me" ||
			r.Method == http.MethodPut && r.Header.Get("Content-MD5") == "" {
			t.Errorf("%s %s has the headers %s", r.Method, r.URL, headers)
		}
		handler(w, r)
	}))
	t.Cleanup(server.Close)

	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	return open(t, server.URL,
		"BUCKET_OWNER=me\nAWS_SESSION_TOKEN=hunter2\nAWS_CA_BUNDLE="+writeFile(t, string(ca)))
}

// checkError also checks that err has no secret, and does not resemble a short or missing file.
func checkError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("got %v, want %q", err, want)
	}

	for _, target := range []error{io.EOF, io.ErrUnexpectedEOF, fs.ErrNotExist} {
		if errors.Is(err, target) {
			t.Errorf("%v matches %v", err, target)
		}
	}
}

func checkAllFail(t *testing.T, b *Bucket, want string) {
	t.Helper()
	_, list := b.List(t.Context())
	_, stat := b.Stat(t.Context(), "f")
	_, read := readAll(t, b, "f")
	write := b.Write(t.Context(), "f", strings.NewReader("abc"), 3)

	for _, err := range []error{list, stat, read, write, b.Remove(t.Context(), "f")} {
		checkError(t, err, want)
		checkError(t, err, "ing "+b.URL(""))
	}
}

func readAll(t *testing.T, b *Bucket, name string) ([]byte, error) {
	r, err := b.Read(t.Context(), name)
	if err != nil {
		return nil, err
	}

	data, err := io.ReadAll(r)
	return data, errors.Join(err, r.Close())
}

func TestErrorResponses(t *testing.T) {
	for _, c := range []struct {
		status             int
		code, region, want string
	}{
		{404, "NoSuchBucket", "", "the bucket does not exist"},
		{403, "AccessDenied", "", "permission denied"},
		{400, "InvalidToken", "", "are incorrect or expired"},
		{301, "PermanentRedirect", "eu-west-1", "set AWS_REGION=eu-west-1"},
		{400, "AuthorizationHeaderMalformed", "", "check AWS_REGION"},
		{507, "XMinioStorageFull", "", "the bucket is full"},
		{500, "InternalError", "", "free disk space"},
	} {
		checkAllFail(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("X-Amz-Bucket-Region", c.region)
			w.WriteHeader(c.status)
			_, _ = fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>",
				c.code, r.Header.Get("X-Amz-Security-Token"))
		}), c.want)
	}
}

func TestOutages(t *testing.T) {
	for status, want := range map[int]bool{403: false, 404: false, 500: true, 503: true} {
		b := serve(t, func(w http.ResponseWriter, _ *http.Request) { refuse(w, status, "Code") })

		if _, err := b.List(t.Context()); errors.Is(err, ErrOutage) != want {
			t.Errorf("status %d: got %v, want an outage: %t", status, err, want)
		}
	}
}

func TestConnectionFailures(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	checkAllFail(t, open(t, server.URL, ""), "certificate is not trusted")

	b := serve(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	checkAllFail(t, b, "the connection to the S3 server failed")
}

func TestHangingServer(t *testing.T) {
	defer func(d time.Duration) { stallTimeout = d }(stallTimeout)
	stallTimeout = 100 * time.Millisecond

	var requests atomic.Int32
	b := serve(t, func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if strings.HasSuffix(r.URL.Path, "/midway") {
			w.Header().Set("ETag", `"1"`)
			w.Header().Set("Content-Length", "9")
			w.(http.Flusher).Flush()
		}
		<-t.Context().Done()
	})

	checkAllFail(t, b, "not responding")
	_, err := readAll(t, b, "midway")
	checkError(t, err, "not responding")
	err = b.Write(t.Context(), "f", bytes.NewReader(make([]byte, minPartSize)), minPartSize)
	checkError(t, err, "not responding")

	if n := requests.Load(); n > 7 {
		t.Errorf("7 calls made %d requests", n)
	}
}

func TestEnvironmentIsIgnored(t *testing.T) {
	for _, name := range append([]string{"AWS_PROFILE"}, settingNames...) {
		t.Setenv(name, "environment")
	}

	b := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		if strings.Contains(fmt.Sprint(r.Header), "environment") {
			t.Error(r.Header)
		}
	})
	must.Do(t, b.Remove(t.Context(), "f"))
}

func TestStat(t *testing.T) {
	b := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id", "key")
		w.Header().Set("Content-Length", "5000000000")
	})
	if got := must.Value(b.Stat(t.Context(), "f"))(t); got != (Object{Size: 5e9, KMSKeyID: "key"}) {
		t.Errorf("got %+v", got)
	}
}

func TestListPages(t *testing.T) {
	list := func(token string) ([]string, error) {
		return serve(t, func(w http.ResponseWriter, r *http.Request) {
			page := "<Contents><Key>prod/</Key></Contents><Contents><Key>prod/a</Key></Contents>"
			if !r.URL.Query().Has("continuation-token") {
				page = "<Contents><Key>prod/b</Key></Contents><IsTruncated>true</IsTruncated>" + token
			}
			_, _ = fmt.Fprintf(w, "<ListBucketResult>%s</ListBucketResult>", page)
		}).List(t.Context())
	}

	names, err := list("<NextContinuationToken>2</NextContinuationToken>")
	if !slices.Equal(names, []string{"a", "b"}) {
		t.Errorf("got %q, %v", names, err)
	}

	_, err = list("")
	checkError(t, err, "incomplete list")
}

// truncated sends at most two bytes of a response body.
type truncated struct{ http.ResponseWriter }

func (w truncated) Write(p []byte) (int, error) { return w.ResponseWriter.Write(p[:min(2, len(p))]) }

func TestReadResumes(t *testing.T) {
	const content = "0123456789a"
	unreliable := func(onResume http.HandlerFunc) *Bucket {
		return serve(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("ETag", `"1"`)
			if r.Header.Get("Range") != "" {
				onResume(w, r)
			}
			http.ServeContent(truncated{w}, r, "", time.Time{}, strings.NewReader(content))
		})
	}

	r := must.Value(unreliable(func(http.ResponseWriter, *http.Request) {}).Read(t.Context(), "f"))(t)
	must.Do(t, iotest.TestReader(r, []byte(content)), r.Close())

	for want, onResume := range map[string]http.HandlerFunc{
		"was replaced":   func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("ETag", `"2"`) },
		"did not resume": func(_ http.ResponseWriter, r *http.Request) { r.Header.Del("Range") },
		"server failed": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "9")
			w.(http.Flusher).Flush()
			panic(http.ErrAbortHandler)
		},
	} {
		_, err := readAll(t, unreliable(onResume), "f")
		checkError(t, err, want)
	}
}

func TestFailedUploadIsAborted(t *testing.T) {
	for _, cause := range []string{"is full", "canceled", "reading the data", "InternalError"} {
		ctx, cancel := context.WithCancel(t.Context())
		var aborted atomic.Bool
		b := serve(t, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Query().Has("uploads"):
				_, _ = io.WriteString(w, "<Result><UploadId>1</UploadId></Result>")
			case r.Method == http.MethodDelete:
				aborted.Store(r.URL.Query().Get("uploadId") == "1")
			case r.Method == http.MethodPost:
				refuse(w, http.StatusOK, "InternalError") // S3 sends this status before it completes
			case cause == "is full":
				refuse(w, http.StatusForbidden, "QuotaExceeded")
			case cause == "canceled":
				cancel()
			default:
				_, _ = io.Copy(io.Discard, r.Body)
			}
		})

		content := make([]byte, minPartSize+1)
		if cause == "reading the data" {
			content = content[1:]
		}

		checkError(t, b.Write(ctx, "f", bytes.NewReader(content), minPartSize+1), cause)
		if !aborted.Load() {
			t.Errorf("%s: the upload was not aborted", cause)
		}
		cancel()
	}
}

// TestUploadWaitsForTheServer checks that no data is sent before the server has accepted an upload.
// Otherwise a rejection races with the reset of the connection.
func TestUploadWaitsForTheServer(t *testing.T) {
	b := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		refuse(w, http.StatusForbidden, "QuotaExceeded")
	})

	var waited atomic.Bool
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{
		Wait100Continue: func() { waited.Store(true) },
	})

	content := make([]byte, 1<<20)
	checkError(t, b.Write(ctx, "f", bytes.NewReader(content), int64(len(content))), "is full")

	// The rejection can arrive before the goroutine that sent the headers has called the hook.
	wait.For(t, "the client to expect 100 Continue", waited.Load)
}
