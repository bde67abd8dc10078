package metrics

import "keyward/internal/services/identity"

// AddCredentials registers the metrics of the credentials that a node keeps for an outage of the database.
func (m *Metrics) AddCredentials(p *identity.Preloader) {
	m.addGauge("keyward_outage_credentials", "Access keys and sessions in the node's memory.", func() float64 { return float64(p.Cached()) })
	m.addGauge("keyward_outage_credentials_left_out", "1 if the node cannot cache all access keys and sessions for use "+
		"during a database outage.",
		func() float64 { return oneIf(p.OverBudget()) })
}
