package bucket

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"

	"keyward/internal/keywardtest/must"
)

var portableHeaders = regexp.MustCompile(`SignedHeaders=((host|content-[\w-]+|x-amz-[\w-]+);?)+,`)

// strictProvider has the quirks of several providers. Tests reach it as a proxy, in place of DNS.
func strictProvider(t *testing.T) *httptest.Server {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Host != "backups.s3.invalid":
			refuse(w, http.StatusForbidden, "SecondLevelDomainForbidden")
		case !portableHeaders.MatchString(r.Header.Get("Authorization")):
			refuse(w, http.StatusForbidden, "SignatureDoesNotMatch")
		case r.URL.Query().Has("x-id"), r.Header.Get("Accept-Encoding") != "identity":
			refuse(w, http.StatusBadRequest, "InvalidArgument")
		case strings.HasPrefix(r.URL.Path, "/backups"):
			refuse(w, http.StatusNotFound, "NoSuchKey")
		}
	}))
	t.Cleanup(server.Close)
	return server
}

func TestStrictProvider(t *testing.T) {
	server := strictProvider(t)
	proxy := "http_proxy=" + server.URL + "\n"

	b := open(t, "http://s3.invalid", proxy+"AWS_S3_ADDRESSING_STYLE=virtual")
	must.Do(t, b.Write(t.Context(), "f", strings.NewReader("abc"), 3), b.Remove(t.Context(), "f"))
	must.Value(b.Stat(t.Context(), "f"))(t)

	trail := NewTrailClient(t.Context(), must.Get(ParseEndpoint("http://s3.invalid", "virtual")), "", aws.Config{
		Region:      "eu-west-1",
		Credentials: credentials.NewStaticCredentialsProvider("a", "hunter2-secret", ""),
		HTTPClient:  redirected{server},
	})
	must.Do(t, trail.Put(t.Context(), "backups", "f", []byte("abc"), nil))

	for endpoint, want := range map[string]string{
		"http://s3.invalid":         "AWS_S3_ADDRESSING_STYLE=virtual",
		"http://backups.s3.invalid": "contain the bucket's name",
		"http://s3.invalid/backups": "contain the bucket's name",
	} {
		_, err := open(t, endpoint, proxy).List(t.Context())
		checkError(t, err, want)
	}
}

func TestProxyPrecedence(t *testing.T) {
	getenv := func(name string) string { return map[string]string{"https_proxy": "http://shell"}[name] }
	request := httptest.NewRequest(http.MethodGet, "https://s3.invalid", nil)

	for setting, want := range map[string]string{
		"":                      "shell",
		"HTTPS_PROXY=file:3128": "file:3128",
		"HTTPS_PROXY=":          "",
		"no_proxy=a, .invalid":  "",
	} {
		c := must.Value(readConfig(writeFile(t, keys+setting), getenv))(t)

		var got string
		if proxy := must.Get(c.proxy(request)); proxy != nil {
			got = proxy.Host
		}
		if got != want {
			t.Errorf("with %q, the proxy is %q, want %q", setting, got, want)
		}
	}
}

func TestDefaultRegion(t *testing.T) {
	for setting, want := range map[string]string{"": "eu-west-1", "AWS_REGION=eu-west-2": "eu-west-2"} {
		b := open(t, "", setting+"\nAWS_DEFAULT_REGION=eu-west-1")
		if !strings.Contains(b.Endpoint(), want) {
			t.Errorf("with %q, the endpoint is %s", setting, b.Endpoint())
		}
	}
}
