package operator

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"keyward/internal/services/cloudtrail"
)

// fixedTrail always has the same page.
type fixedTrail struct {
	Trail
	page cloudtrail.Page
}

func (f fixedTrail) Continue(context.Context, string) (cloudtrail.Page, error) { return f.page, nil }

func TestWhatEndsTheWaitForRecords(t *testing.T) {
	const limit, own = 20 * time.Second, `"eventSource":"keyward.internal","eventName":"ReadTrail"`
	for _, c := range []struct {
		name, record string
		serving      bool
		want         time.Duration
	}{
		{"the event of a reader", `{` + own + `}`, true, limit},
		{"that of a refused one", `{` + own + `,"errorCode":"AccessDenied"}`, true, 0},
		{"another event with the same words", `{"eventName":"Encrypt","requestParameters":{` + own + `}}`, true, 0},
		{"the end of the process", `{` + own + `}`, false, trailPoll},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &TrailService{Trail: fixedTrail{page: cloudtrail.Page{Records: []string{c.record}}}, Serving: func() bool { return c.serving }}
			began := time.Now()
			page, err := s.awaitRecords(t.Context(), "", limit)
			if took := time.Since(began); took != c.want || len(page.Records) != 1 || err != nil {
				t.Errorf("%s: %d records after %v, %v", c.name, len(page.Records), took, err)
			}
		})
	}
}
