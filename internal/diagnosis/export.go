package diagnosis

import (
	"fmt"
	"time"

	"keyward/internal/base/terminal"
	"keyward/internal/services/cloudtrail"
)

// CheckExport exists only while an audit log exporter is paused or lags.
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

// maxExportLag allows for a daily export, and leaves most of a day until cloudtrail.MinDays.
const maxExportLag = 26 * time.Hour

const manualExportLag = "docs/operations/siem-export.md#when-an-exporter-falls-behind"

// checkExportLag has the exporters' names only in its repair, like checkExport.
func (f RetentionFacts) checkExportLag() []Check {
	var longest time.Duration
	var repair []Step

	for _, e := range f.Exporters {
		lag := f.Now.Sub(e.Time)
		if lag <= maxExportLag {
			continue
		}

		longest = max(longest, lag)
		repair = append(repair, Step{
			Purpose: fmt.Sprintf("Start the exporter %s, or fix the error in its log. It has not read the events since %s.",
				terminal.Visible(e.Name), date(e.Time)),
		}, Step{
			Purpose: "Only if that exporter will never run again, remove it from the list.",
			Cost:    "Its unread events then expire like all others.",
			Command: retentionCommand("--forget-exporter=" + e.Name),
		})
	}
	if repair == nil {
		return nil
	}

	text := fmt.Sprintf("An audit log exporter is %s behind. %s", span(longest), f.fateOfUnread(longest))
	check := atRisk(CheckExport, text, repair...)
	check.Manual = manualExportLag
	return []Check{check}
}

func (f RetentionFacts) fateOfUnread(lag time.Duration) string {
	kept := cloudtrail.Limits{Days: f.Days}.Period()
	if f.WaitsForExporters {
		kept = cloudtrail.Retention
	}

	if lag > kept {
		return fmt.Sprintf("Its oldest unread events have left the database, which keeps them for %s.", span(kept))
	}
	return fmt.Sprintf("The database keeps its unread events for %s.", span(kept))
}
