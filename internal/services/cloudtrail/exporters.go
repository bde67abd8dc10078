package cloudtrail

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/fault"
)

// ExportersSetting has the exporters as a JSON list, sorted by name. It needs no signature:
// whoever can write it can also delete the events.
const ExportersSetting = "trail exporters"

const (
	maxExporters = 100
	// progressStep is how far an exporter must advance before its progress is stored again.
	progressStep = time.Minute
)

// Exporter is a reader of the stream that has a name, because it saves its position and will return.
type Exporter struct {
	Name string `json:"name"`
	Progress
}

// Progress is where the unread events begin.
type Progress struct {
	Part int64     `json:"part"` // see cursor.part
	Time time.Time `json:"time"` // of the next event, or of the request if there was none
}

// needs reports whether a segment may have unread events. The number decides even if a clock was
// wrong, and the time even if a restored database has given old numbers to new events.
func (p Progress) needs(s *Segment) bool { return s.LastPart() >= p.Part || !s.Last.Before(p.Time) }

// isNear reports whether p may stay stored in place of a newer progress.
func (p Progress) isNear(next Progress) bool {
	advance := next.Time.Sub(p.Time)
	return p.Part <= next.Part && advance.Abs() < progressStep
}

// Exporters returns the exporters that NoteExporter has recorded.
func (s *Service) Exporters(ctx context.Context) ([]Exporter, error) {
	return readExporters(ctx, s.config.Store)
}

func readExporters(ctx context.Context, settings Settings) (all []Exporter, err error) {
	text, err := settings.Setting(ctx, ExportersSetting)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, nil
	}

	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil {
		return nil, fmt.Errorf("cloudtrail: reading the progress of exporters: %w", err)
	}
	return all, nil
}

// NoteExporter records that an exporter has saved the events before Page.Start.
func (s *Service) NoteExporter(ctx context.Context, e Exporter) error {
	all, err := s.Exporters(ctx)
	isStored := func(old Exporter) bool { return old.Name == e.Name && old.isNear(e.Progress) }
	if err != nil || slices.ContainsFunc(all, isStored) {
		return err
	}

	return s.changeExporters(ctx, nil, func(all []Exporter) ([]Exporter, error) {
		all = withoutExporter(all, e.Name)

		// The events of the most advanced exporter stay anyway, for all the others.
		if len(all) >= maxExporters {
			ahead := slices.MaxFunc(all, func(a, b Exporter) int { return cmp.Compare(a.Part, b.Part) })
			all = withoutExporter(all, ahead.Name)
		}
		return append(all, e), nil
	})
}

// ForgetExporter lets the events expire that an exporter has not read. It returns fault.ErrNotFound
// for an unknown name.
func (s *Service) ForgetExporter(ctx context.Context, event *audit.Event, name string) error {
	return s.changeExporters(ctx, event, func(all []Exporter) ([]Exporter, error) {
		others := withoutExporter(all, name)
		if len(others) == len(all) {
			return nil, fault.ErrNotFound
		}
		return others, nil
	})
}

func withoutExporter(all []Exporter, name string) []Exporter {
	return slices.DeleteFunc(slices.Clone(all), func(e Exporter) bool { return e.Name == name })
}

func (s *Service) changeExporters(
	ctx context.Context, event *audit.Event, change func([]Exporter) ([]Exporter, error),
) error {
	return s.config.Store.ChangeSettings(ctx, event, func(tx WritableSettings) error {
		all, err := readExporters(ctx, tx)
		if err != nil {
			return err
		}
		if all, err = change(all); err != nil {
			return err
		}

		slices.SortFunc(all, func(a, b Exporter) int { return cmp.Compare(a.Name, b.Name) })
		text, err := json.Marshal(all)
		if err != nil {
			return err
		}
		return tx.PutSetting(ctx, ExportersSetting, text)
	})
}

// WaitsForExporters reports whether unread events stay beyond the days in the database, because no
// log file would outlast them. fileDays is Config.Days.
func WaitsForExporters(days int, writesFiles bool, fileDays int) bool {
	return !writesFiles || fileDays != 0 && fileDays <= days
}

// KeepsUnread is WaitsForExporters for this installation. Older nodes prune regardless of exporters.
func (s *Service) KeepsUnread(ctx context.Context, days int, writesFiles bool) bool {
	older, err := s.config.OlderNodes(ctx)
	fileDays, _ := s.FileDays()
	return err == nil && !older && WaitsForExporters(days, writesFiles, fileDays)
}

// withoutUnread returns the segments that need not wait for an exporter. If the list of exporters is
// corrupted, which the doctor reports, all must wait.
func (s *Service) withoutUnread(ctx context.Context, limits Limits, old []*Segment) ([]*Segment, error) {
	if len(old) == 0 || !WaitsForExporters(limits.Days, s.config.Dir != "", s.config.Days) {
		return old, nil
	}

	exporters, err := s.Exporters(ctx)
	if err != nil {
		return nil, fault.UnlessNoProof(err)
	}
	return slices.DeleteFunc(old, func(segment *Segment) bool {
		return slices.ContainsFunc(exporters, func(e Exporter) bool { return e.needs(segment) })
	}), nil
}
