package operator

import (
	"fmt"
	"time"
)

// Disk is the disk with the installation's directory. While it is full, all calls are refused.
type Disk interface {
	// Forecast is the zero value if the disk does not fill, or was not measured for long enough.
	Forecast() DiskForecast
}

// DiskForecast says when a disk will be full.
type DiskForecast struct {
	Folder string
	Daily  float64 // growth in bytes
	Full   time.Time
}

// diskFullHorizon is the time before a full disk from which on there is a warning. docs/alerts.yml has the same. It is a week for people who look
// once a day.
const diskFullHorizon = 8 * 24 * time.Hour

// diskWarning returns a warning if the disk will be full soon, or "".
func (s *Service) diskWarning() string {
	f := s.config.Disk.Forecast()
	if f.Full.IsZero() || f.Full.Sub(s.config.Clock.Now()) > diskFullHorizon {
		return ""
	}
	return fmt.Sprintf("The disk with %s fills by %.1f MB a day and will be full on %s. Then all calls are refused. Free some space, enlarge the disk, "+
		"or let keyward remove old files of the audit trail with --trail-days", f.Folder, f.Daily/1e6, f.Full.UTC().Format(time.DateOnly))
}
