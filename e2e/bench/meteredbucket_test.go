//go:build long

package bench

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/s3test"
)

// meteredBucket is an S3 server behind a proxy that counts requests and the bytes of their bodies.
type meteredBucket struct {
	configFile                     string
	requests, uploaded, downloaded atomic.Int64
}

func startMeteredBucket(b *testing.B) *meteredBucket {
	server := s3test.Start(b)
	m := &meteredBucket{configFile: filepath.Join(b.TempDir(), "s3.env")}

	proxy := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(must.Get(url.Parse(server.Endpoint)))
			r.Out.Host = r.In.Host // which is signed

			m.requests.Add(1)
			if r.Out.Body != nil {
				r.Out.Body = countedBody{r.Out.Body, &m.uploaded}
			}
		},
		ModifyResponse: func(r *http.Response) error {
			r.Body = countedBody{r.Body, &m.downloaded}
			return nil
		},
	})
	b.Cleanup(proxy.Close)

	config := string(must.Get(os.ReadFile(server.ConfigFile)))
	config = strings.ReplaceAll(config, server.Endpoint, proxy.URL)
	must.Do(b, os.WriteFile(m.configFile, []byte(config), 0o600))
	return m
}

func (m *meteredBucket) reset() {
	m.requests.Store(0)
	m.uploaded.Store(0)
	m.downloaded.Store(0)
}

func (m *meteredBucket) report(b *testing.B) {
	uploaded := float64(m.uploaded.Load())

	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(m.requests.Load()), "requests")
	b.ReportMetric(uploaded/1e6, "MB-uploaded")
	b.ReportMetric(float64(m.downloaded.Load())/uploaded, "downloaded/uploaded")
}

type countedBody struct {
	io.ReadCloser
	bytes *atomic.Int64
}

func (c countedBody) Read(p []byte) (int, error) {
	n, err := c.ReadCloser.Read(p)
	c.bytes.Add(int64(n))
	return n, err
}
