package diagnosis

import "time"

// CheckExport exists only while an audit log exporter is paused.
const CheckExport = "export"

// ExportReportInterval is how often a paused exporter reports to the server.
const ExportReportInterval = 20 * time.Second

// checkExport has the exporter's host and file only in its repair, because the text becomes a
// warning for all accounts.
func checkExport(p Process) Check {
	check := atRisk(CheckExport,
		"The audit log export is paused for lack of disk space. Events wait in the database until they expire.",
		Step{Purpose: "The exporter reports: " + p.ExportPaused + ". Enlarge that disk, or delete rotated files " +
			"that your SIEM has received. The export then resumes."})
	check.Node = p.Node
	return check
}
