package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"keyward/internal/api/xks"
	"keyward/internal/installation"
)

// AddProxy registers the metrics of `keyward xks-proxy`. It returns the function that counts an encryption with a key that exists.
func (m *Metrics) AddProxy(folder string, health func() *xks.Health, replaced func() int) (countEncryption func(keyID string)) {
	m.addGauge("keyward_xks_proxy_disk_free_bytes", "Free disk space for the proxy's audit log. "+
		"All requests fail when the disk is full.",
		func() float64 { _, free := installation.Dir(folder).Space(); return free })
	m.addGauge("keyward_xks_proxy_replaced_keys", "External keys that cannot decrypt the proxy's test ciphertext. "+
		"Encryption with these keys is blocked.",
		func() float64 { return float64(replaced()) })
	for _, status := range []string{xks.Active, xks.Degraded, xks.Unavailable} {
		m.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "keyward_xks_proxy_hsms", Help: "HSMs behind the proxy, by the result of the last health check.",
			ConstLabels: prometheus.Labels{"status": status},
		}, func() (count float64) {
			for _, hsm := range health().Managers {
				count += oneIf(hsm.Status == status)
			}
			return count
		}))
	}
	encryptions := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "keyward_xks_proxy_encryptions_total",
		Help: "Encryptions with an external key. AES-GCM in a device allows 2^32 over a key's lifetime.",
	}, []string{"key"})
	m.registry.MustRegister(encryptions)
	return func(keyID string) { encryptions.WithLabelValues(keyID).Inc() }
}
