package operator

import (
	"context"
	"fmt"
	"time"
)

// Disks are the disk with the installation's directory, or those with the directories of all nodes.
type Disks interface {
	Forecasts(ctx context.Context) ([]DiskForecast, error)
}

// DiskForecast says when a disk will be full.
type DiskForecast struct {
	Folder string
	Daily  float64   // growth in bytes
	Full   time.Time // zero if the disk does not fill, or was not measured for long enough
	OfNode bool
}

// diskFullHorizon is the time before a full disk from which on there is a warning. docs/alerts.yml has the same. It is a week for people who look
// once a day.
const diskFullHorizon = 8 * 24 * time.Hour

// diskWarnings returns a warning for each disk that will be full soon.
func (s *DoctorService) diskWarnings(ctx context.Context) (all []string, err error) {
	forecasts, err := s.Disks.Forecasts(ctx)
	for _, f := range forecasts {
		if f.Full.IsZero() || f.Full.Sub(s.Clock.Now()) > diskFullHorizon {
			continue
		}
		outcome := "all requests will fail"
		if f.OfNode {
			outcome = "the HSMs on this disk will fail, and no more audit events or audit log files can be written to it"
		}
		warning := fmt.Sprintf("The disk with %s is filling by %.1f MB a day and will be full on %s. Then %s. "+
			"Free some space, enlarge the disk, or let keyward remove old audit log files with --trail-days", f.Folder, f.Daily/1e6, f.Full.UTC().Format(time.DateOnly), outcome)
		if command := s.retentionFacts(ctx).StopGrowth(); command != "" && !f.OfNode {
			warning += ". To stop the database from growing: " + command
		}
		all = append(all, warning)
	}
	return all, err
}
