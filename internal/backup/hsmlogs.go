package backup

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net/url"
	"path"

	"keyward/internal/base/terminal"
	"keyward/internal/operator"
)

// HsmLogsDir is the directory, in the archive and in a restored data directory, with the audit logs of the original's HSMs. They are text,
// because a restored installation has new HSMs, which cannot open the logs of others.
const HsmLogsDir = "hsm-audit"

// addHsmLogs adds the audit log of each HSM to the archive. A log that cannot be read causes only a warning, because no key depends on it.
func (w *writer) addHsmLogs(ctx context.Context, add addFunc) error {
	if err := add.auxiliary(w.earlierLogs); err != nil {
		return err
	}
	for _, id := range w.hsms {
		log, err := w.readHsmLog(ctx, id)
		if err != nil {
			w.Warnings = append(w.Warnings, fmt.Errorf("the audit log of %s is not in the file: %w", id, err))
			continue
		}
		// HSMs keep their IDs in a restore. The time distinguishes their logs from those that earlier restores have left.
		name := path.Join(HsmLogsDir, url.PathEscape(id)+"-"+w.began.Format(timeLayout)+".log.gz")
		if err := add(name, int64(log.Len()), log); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// readHsmLog returns the output of `keyward admin hsm-audit`, compressed.
func (w *writer) readHsmLog(ctx context.Context, id string) (*bytes.Buffer, error) {
	var log bytes.Buffer
	text := gzip.NewWriter(&log)
	for in := (operator.GetHsmAuditLogInput{HsmId: &id}); ; {
		var page operator.GetHsmAuditLogOutput
		if err := w.Call(ctx, "GetHsmAuditLog", &in, &page); err != nil {
			return nil, err
		}
		for _, record := range page.Records {
			if _, err := io.WriteString(text, terminal.VisibleLines(record)+"\n"); err != nil {
				return nil, err
			}
		}
		in.NextToken = page.NextToken
		if in.NextToken == nil {
			return &log, text.Close()
		}
	}
}
