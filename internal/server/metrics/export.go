package metrics

// AddAuditExport registers the metrics of audit log exporters.
func (m *Metrics) AddAuditExport(pauseReason func() string, hadGap func() bool) {
	m.addGauge("keyward_audit_export_paused",
		"1 while an audit log exporter reports that it is paused for lack of disk space.",
		func() float64 { return oneIf(pauseReason() != "") })

	m.addGauge("keyward_audit_export_gap",
		"1 for an hour after an audit log exporter requested events that the database may no longer contain.",
		func() float64 { return oneIf(hadGap()) })
}
