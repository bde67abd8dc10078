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

// dummyKey is the administrator's access key in openWithDummyKey.
var dummyKey = aws.Credentials{AccessKeyID: "test", SecretAccessKey: "test"}

func openWithDummyKey(t *testing.T) *standalone {
	config := testConfig(t)
	config.Dev = true
	config.ConsoleHost = "console.test"

	i := must.Value(open(t.Context(), config))(t)
	t.Cleanup(func() { must.Do(t, i.close()) })
	must.Do(t, i.listen(t.Context()))

	seeds := new(seed.File)
	must.Value(seeds.AddAdministrator("test", "test:test"))(t)
	must.Do(t, i.applySeeds(t.Context(), seeds))
	return i
}

func TestWebsitesCannotUseDummyCredentials(t *testing.T) {
	i := openWithDummyKey(t)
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
		{"image on a local page", "presigned", "127.0.0.1", "Referer=http://localhost/", 403},
		{"other origin", "POST", "localhost", "Origin=http://site.test", 403},
		{"sandboxed frame", "POST", "localhost", "Origin=null Sec-Fetch-Site=cross-site", 403},
		{"rebinding", "POST", "site.test", "Origin=http://site.test:4766", 403},
		{"rebinding with a local referrer", "GET", "site.test", "Referer=http://localhost/", 403},
		{"rebinding with GET", "GET", "site.test", "User-Agent=curl/8 Accept-Language=", 403},
	} {
		for key, want := range map[aws.Credentials]int{dummyKey: c.want, random: http.StatusOK} {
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

// Browsers treat localhost, 127.0.0.1 and [::1] as different sites.
func TestCrossSiteRequestsWithDummyCredentials(t *testing.T) {
	routes := openWithDummyKey(t).routes()

	type page struct {
		origin, referer string // empty if the header is absent
		want            int
	}
	pages := []page{
		{"", "", 403},
		{"null", "", 403},
		{"", "null", 403},
		{"", "localhost", 403},
		{"", "file:///tests/index.html", 403},
		{"", "http://localhost:port/", 403},
		{"null", "http://localhost:9876/", 403},
		{"https://example.com", "http://localhost:9876/", 403},
	}
	for site, want := range map[string]int{
		"http://localhost:9876": 200,
		"https://localhost":     200,
		"http://127.0.0.1:9876": 200,
		"http://[::1]:9876":     200,
		"http://console.test":   200,

		"https://example.com":               403,
		"http://localhost.example.com":      403,
		"http://127.0.0.1.example.com":      403,
		"http://notlocalhost:9876":          403,
		"http://localhost:80@example.com":   403,
		"http://example.com/http://[::1]":   403,
		"http://example.com?next=localhost": 403,
		"http://192.0.2.1:9876":             403,
		"http://[2001:db8::1]:9876":         403,
	} {
		pages = append(pages,
			page{site, "", want}, page{"", site + "/", want}, page{site, site + "/", want})
	}

	for _, endpoint := range []string{"localhost", "127.0.0.1", "[::1]"} {
		for _, p := range pages {
			r := identityRequest(t, http.MethodPost, endpoint, dummyKey)
			r.Header.Set("Sec-Fetch-Site", "cross-site")
			if p.origin != "" {
				r.Header.Set("Origin", p.origin)
			}
			if p.referer != "" {
				r.Header.Set("Referer", p.referer)
			}

			w := httptest.NewRecorder()
			routes.ServeHTTP(w, r)
			if w.Code != p.want {
				t.Errorf("Origin %q and Referer %q at %s: got status %d, want %d",
					p.origin, p.referer, endpoint, w.Code, p.want)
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
