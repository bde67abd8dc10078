//go:build long

package acme

import (
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/acmetest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/storage/postgrestest"
)

// TestPrometheusScrapesNodes runs the configuration of docs/operations/monitoring.md against nodes with the flags of docs/high-availability/example-deployment.md.
func TestPrometheusScrapesNodes(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("prometheus"); err != nil {
		t.Skip("prometheus is not installed; make long-tests installs it")
	}
	ca, database := acmetest.Start(t, acmetest.Options{}), postgrestest.Database(t, "")
	flags := append(ca.Flags("kms.example.com"), "--trusted-proxies", keywardtest.BalancerIP, "--proxy-headers", "proxy-protocol")
	first := keywardtest.Nodes(t, database, 1, keywardtest.Options{Args: append([]string{"--listen", ca.Checked}, flags...)})[0]
	second, web := acmetest.FreeAddress(t), acmetest.FreeAddress(t)
	first.Join(database, keywardtest.Options{Args: append([]string{"--listen", second}, flags...)})

	alerts, err := filepath.Abs("../../docs/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	config := strings.NewReplacer("alerts.yml", alerts, "root_ca.crt", ca.RootFile, "10.0.1.1:4766", ca.Checked, "10.0.1.2:4766", second).
		Replace(keywardtest.Blocks(t, "../../docs/operations/monitoring.md", "nodes", "yaml")[0].Text)
	prometheus := exec.CommandContext(t.Context(), "prometheus", "--config.file=config.yml", "--storage.tsdb.path=data", "--web.listen-address="+web)
	prometheus.Dir, prometheus.Stderr = t.TempDir(), logs.Capture(t, "Prometheus")
	if err := os.WriteFile(filepath.Join(prometheus.Dir, "config.yml"), []byte(config+"\nglobal: {scrape_interval: 5s}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := prometheus.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = prometheus.Wait() }) // fails for killed processes
	first.Await("the metrics of both nodes", func() bool {
		answer, err := http.Get("http://" + web + "/api/v1/query?query=keyward_endpoint_certificate_remaining_seconds")
		if err != nil {
			return false
		}
		defer func() { _ = answer.Body.Close() }()
		text, err := io.ReadAll(answer.Body)
		return err == nil && strings.Contains(string(text), ca.Checked) && strings.Contains(string(text), second)
	})
}
