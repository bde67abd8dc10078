package operator

import (
	"context"
	"errors"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/cloudtrail"
)

// TrailExporter is a caller of ReadTrail that has specified a name.
type TrailExporter struct {
	Name          string
	ExportedUntil time.Time // accurate to a minute
}

// ForgetTrailExporterInput names an exporter that will not return.
type ForgetTrailExporterInput struct {
	Exporter *string
}

// noteExporter only logs an error, because a failed request would stop the export.
func (s *TrailService) noteExporter(ctx context.Context, in *ReadTrailInput, page cloudtrail.Page) {
	if in.Exporter == nil || in.Paused != nil { // the report of a pause has no position
		return
	}

	err := s.Trail.NoteExporter(ctx, cloudtrail.Exporter{Name: *in.Exporter, Progress: page.Start})
	if fault.UnlessNoProof(err) != nil && ctx.Err() == nil {
		s.Log.Warn("storing the progress of an audit log exporter failed and will be retried", "error", err)
	}
}

func (s *TrailService) forgetTrailExporter(
	ctx context.Context, c *operation.Call, in *ForgetTrailExporterInput,
) (*operation.Void, error) {
	name := aws.ToString(in.Exporter)

	err := s.Trail.ForgetExporter(ctx, c.Event, name)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, fault.New("NotFoundException", "No audit log exporter has the name %q.", name)
	}
	return nil, err
}
