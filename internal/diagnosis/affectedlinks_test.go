package diagnosis_test

import (
	"strings"
	"testing"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
)

func TestFailingPartsAreNotHealthy(t *testing.T) {
	const timeout = "The external key store proxy did not respond in time."

	for name, c := range map[string]struct {
		cause   func(*testing.T, *diagnosis.Facts)
		healthy string
	}{
		"all HSMs hang":  {signs["keys-fail"], "network, backups"},
		"blocked HSM":    {signs["unreachable-hsm"], "key store, cluster, kmsuser, backups, keys"},
		"busy sessions":  {signs["sessions-exhausted"], "cluster, network, HSMs, backups"},
		"locked kmsuser": {failedUse("KMSInvalidStateException", "locked out"), "cluster, network, HSMs, backups"},
		"cut network": {func(t *testing.T, f *diagnosis.Facts) {
			signs["keys-fail"](t, f)
			f.Stores[0].Network.Value.Groups[0].Rules = nil
		}, "cluster, backups"},
		"hung proxy": {func(_ *testing.T, f *diagnosis.Facts) {
			*f = externalStore()
			f.Stores[0].Proxy.Value.Failure = &diagnosis.Failure{Message: timeout}
		}, ""},
		"hung proxy on AWS": {func(_ *testing.T, f *diagnosis.Facts) {
			*f = externalStore()
			f.Stores[0].Proxy = diagnosis.Fact[diagnosis.Proxy]{}
			f.Stores[0].Events.Value = []diagnosis.Event{
				{Name: "Decrypt", Time: f.Now, ErrorCode: "KMSInvalidStateException", ErrorMessage: timeout},
			}
		}, ""},
	} {
		f := diagnosistest.Healthy(t).Facts()
		c.cause(t, &f)

		var healthy []string
		for _, l := range diagnosis.Diagnose(f).KeyStores[0].Links {
			if l.State == diagnosis.StateWell {
				healthy = append(healthy, l.Name)
			}
		}
		if got := strings.Join(healthy, ", "); got != c.healthy {
			t.Errorf("%s: the healthy links are %q, want %q", name, got, c.healthy)
		}
	}
}
