package server

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"keyward/internal/keywardtest/must"
	"keyward/internal/seed"
)

func TestWebsitesCannotUseDummyCredentials(t *testing.T) {
	config := testConfig(t)
	config.Dev = true
	config.ConsoleHost = "console.test"

	i := must.Value(open(t.Context(), config))(t)
	defer func() { must.Do(t, i.close()) }()
	must.Do(t, i.listen(t.Context()))

	seeds := new(seed.File)
	must.Value(seeds.AddAdministrator("test", "test:test"))(t)
	must.Do(t, i.applySeeds(t.Context(), seeds))

	dummy := aws.Credentials{AccessKeyID: "test", SecretAccessKey: "test"}
	random := aws.Credentials{AccessKeyID: i.accessKeyID, SecretAccessKey: string(i.secretKey.Expose())}

	for _, c := range []struct {
		name, method, host, headers string
		want                        int
	}{
		{"SDK in Compose", "POST", "kms", "", 200},
		{"curl", "presigned", "kms", "User-Agent=curl/8", 200},
		{"PowerShell", "presigned", "kms", "User-Agent=Mozilla/5.0,PowerShell/7", 200},
		{"Node.js", "presigned", "kms", "Accept-Language=* Sec-Fetch-Mode=cors", 200},
		{"console", "POST", "[::1]", "Origin=http://[::1]:4766 Sec-Fetch-Site=same-origin", 200},
		{"console host", "POST", "console.test", "Origin=null", 200},
		{"local page behind a proxy", "POST", "localhost", "Origin=http://localhost:3000", 200},

		{"image", "presigned", "127.0.0.1", "Sec-Fetch-Site=cross-site", 403},
		{"redirect", "presigned", "127.0.0.1", "Sec-Fetch-Site=none", 403},
		{"image without fetch metadata", "presigned", "console.test", "User-Agent=Mozilla/5.0", 403},
		{"link", "presigned", "kms", "Referer=http://site.test/", 403},
		{"other origin", "POST", "localhost", "Origin=http://site.test", 403},
		{"sandboxed frame", "POST", "localhost", "Origin=null Sec-Fetch-Site=cross-site", 403},
		{"rebinding", "POST", "site.test", "Origin=http://site.test:4766", 403},
		{"rebinding with GET", "GET", "site.test", "User-Agent=curl/8 Accept-Language=", 403},
	} {
		for key, want := range map[aws.Credentials]int{dummy: c.want, random: http.StatusOK} {
			r := identityRequest(t, c.method, c.host, key)
			for header := range strings.FieldsSeq(c.headers) {
				name, value, _ := strings.Cut(header, "=")
				r.Header.Set(name, value)
			}

			w := httptest.NewRecorder()
			i.routes().ServeHTTP(w, r)
			if w.Code != want {
				t.Errorf("%s as %s: got status %d, want %d", c.name, key.AccessKeyID, w.Code, want)
			}
		}
	}
}

// identityRequest signs GetCallerIdentity. The method "presigned" is a GET with a signed URL.
func identityRequest(t *testing.T, method, host string, key aws.Credentials) *http.Request {
	url := "http://" + host + ":4766/?Action=GetCallerIdentity&Version=2011-06-15"
	hash := fmt.Sprintf("%x", sha256.Sum256(nil))
	signer := v4.NewSigner()

	if method == "presigned" {
		r := httptest.NewRequest(http.MethodGet, url+"&X-Amz-Expires=600", nil)
		signed, _, err := signer.PresignHTTP(t.Context(), key, r, hash, "sts", "us-east-1", time.Now())
		must.Do(t, err)
		return httptest.NewRequest(http.MethodGet, signed, nil)
	}

	r := httptest.NewRequest(method, url, nil)
	must.Do(t, signer.SignHTTP(t.Context(), key, r, hash, "sts", "us-east-1", time.Now()))
	return r
}
