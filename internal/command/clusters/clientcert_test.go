package clusters

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"keyward/internal/hsm/clusterconfig"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

// anyOutput is true after a write.
type anyOutput struct{ atomic.Bool }

func (a *anyOutput) Write(text []byte) (int, error) {
	a.Store(true)
	return len(text), nil
}

// writeClient writes a new self-signed certificate with its key, and returns it as the chain of a trust anchor.
func writeClient(t *testing.T, files clusterconfig.ClientFiles) [][]byte {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must.Do(t, err)
	template := &x509.Certificate{IsCA: true, BasicConstraintsValid: true, NotAfter: time.Now().Add(time.Hour)}
	template.Subject.CommonName = rand.Text()
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must.Do(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	must.Do(t, err)
	must.Do(t, os.WriteFile(files.Certificate, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), 0o600))
	must.Do(t, os.WriteFile(files.Key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o600))
	return [][]byte{certificate}
}

// TestRenewal checks that an open connection takes over a renewed certificate, and that a late renewal fails no call either.
func TestRenewal(t *testing.T) {
	cluster := hsmtest.Start(t, 1)
	cluster.Activate()
	ctx, dir := t.Context(), t.TempDir()
	var lost anyOutput
	warnings := slog.New(slog.NewTextHandler(&lost, &slog.HandlerOptions{Level: slog.LevelWarn}))
	connect := func(files clusterconfig.ClientFiles) *hsmclient.Cluster {
		target := Target{Config: clusterconfig.Config{Addresses: cluster.Addresses(), TrustAnchor: string(cluster.CA), ClientFiles: files}}
		client, err := target.Connect(ctx, hsmclient.Config{Log: warnings})
		must.Do(t, err)
		t.Cleanup(func() { _ = client.Close() })
		_, err = client.Login(ctx, hsmtest.Admin())
		must.Do(t, err)
		return client
	}
	register := func(admin *hsmclient.Cluster, chain [][]byte) hsmproto.TrustAnchor {
		anchor, err := admin.RegisterAnchor(ctx, chain, nil)
		must.Do(t, err)
		return anchor
	}
	files := clusterconfig.ClientFiles{Certificate: filepath.Join(dir, "client.crt"), Key: filepath.Join(dir, "client.key")}
	chain := writeClient(t, files)
	client := connect(files)
	first := register(client, chain)
	must.Do(t, client.SetEnforcement(ctx, true, nil))

	second := register(client, writeClient(t, files))
	wait.Within(t, time.Minute, "the connection to need the first anchor no more", func() bool {
		return client.DeregisterAnchor(ctx, first.Reference, nil) == nil
	})
	_, err := client.MTLS(ctx)
	must.Do(t, err)
	if lost.Load() {
		t.Error("the renewal has replaced the connection")
	}

	late := clusterconfig.ClientFiles{Certificate: files.Certificate + ".new", Key: files.Key + ".new"}
	register(client, writeClient(t, late))
	must.Do(t, connect(late).DeregisterAnchor(ctx, second.Reference, nil))
	must.Do(t, os.Rename(late.Certificate, files.Certificate))
	must.Do(t, os.Rename(late.Key, files.Key))
	_, err = client.MTLS(ctx)
	must.Do(t, err)
}
