package fleet

import (
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"keyward/internal/base/arn"
	"keyward/internal/base/delay"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/cloudhsm/hsmlog"
)

// flushTime limits flushAuditLog, because other HSMs of the cluster wait for Halt.
const flushTime = time.Second

// AuditLog returns a page of an HSM's audit log, starting with the sequence number from.
func (f *Fleet) AuditLog(ctx context.Context, hsmID string, from uint64) (page hsmproto.AuditLogReply, err error) {
	err = f.call(ctx, hsmID, hsmproto.OpAuditLog, hsmproto.AuditLogRequest{From: from}, &page)
	return page, err
}

// flushAuditLog makes an HSM that is about to be killed record the repeated failures that it has only
// counted so far. Any read has that effect. u may be nil.
func (f *Fleet) flushAuditLog(u *unit) {
	if u == nil || !u.lastHealth().Live {
		return
	}

	ctx, cancel := context.WithTimeout(f.ctx, flushTime)
	defer cancel()

	_, _ = f.AuditLog(ctx, u.spec.HsmID, math.MaxUint64) // the first of those failures is on disk anyway
}

// archival is the progress of archiving a retired directory's audit log.
type archival struct {
	from    uint64 // the next sequence number
	done    bool
	backoff delay.Backoff
	next    time.Time // earliest retry after a problem
	problem string
}

// archiveLog archives a part of a retired directory's audit log, and reports whether all of it is safe.
// A long log takes several sweeps, so that it does not delay the keys of other directories.
func (s *sweeper) archiveLog(hsmID, path string, a *archival) bool {
	// The marker spares a directory that stays from being archived at every startup. It has the
	// directory's random name, so it does not apply if the directory serves and is retired again.
	marker := filepath.Join(path, filepath.Base(path)+".archived")
	if _, err := os.Stat(marker); err == nil {
		a.done = true
	}
	if a.done || time.Now().Before(a.next) {
		return a.done
	}

	ctx, cancel := context.WithTimeout(s.ctx, sweepTime)
	defer cancel()

	if err := s.archivePart(ctx, hsmID, path, a); err != nil {
		problem := "archiving its audit log: " + err.Error()
		if problem != a.problem && s.ctx.Err() == nil {
			s.config.Log.Warn("the directory of a former HSM stays until its audit log is archived",
				"directory", path, "error", err)
		}
		a.problem = problem
		a.next = time.Now().Add(a.backoff.Next())
		return false
	}

	a.problem = ""
	if a.done {
		_ = os.WriteFile(marker, nil, 0o600) // readers ignore duplicates
	}
	return a.done
}

func (s *sweeper) archivePart(ctx context.Context, hsmID, path string, a *archival) error {
	found, err := s.inspect(ctx, func(c *hsmproto.BootConfig, _ string) (err error) {
		c.Dir = path
		c.Inspect.AuditFrom = &a.from
		c.PlatformSecret, err = s.config.PlatformSecret(hsmID)
		return err
	})
	if err != nil {
		return err
	}

	// Each failed attempt to create an HSM leaves a directory, which must not stay on a full disk.
	if !slices.ContainsFunc(found.Audit, afterCreation) {
		a.done = true
		return nil
	}

	scope, err := s.scopeOf(ctx, found.ClusterID)
	if err != nil {
		return err
	}
	for _, event := range hsmlog.Events(found, scope, s.depositor.Now()) {
		// Only the event of a transaction is durable with every setting of --audit.
		if err := s.config.Backups.Change(ctx, event, func(cloudhsm.Tx) error { return nil }); err != nil {
			return err
		}
	}

	a.from = found.Audit[len(found.Audit)-1].Sequence + 1
	a.done = len(found.Audit) < hsmproto.InspectedRecords
	return nil
}

// afterCreation reports whether a record is not one of those with which every log begins.
func afterCreation(r hsmproto.AuditRecord) bool {
	return !slices.Contains([]hsmproto.AuditOpcode{
		hsmproto.AuditInitToken, hsmproto.AuditGenEncKey, hsmproto.AuditCreateAU,
		hsmproto.AuditRestoreBegin, hsmproto.AuditRestoreEnd, hsmproto.AuditInitDone,
	}, r.Opcode)
}

// scopeOf returns the account and Region of a cluster, or Config.Home if it no longer exists.
func (s *sweeper) scopeOf(ctx context.Context, clusterID string) (arn.Scope, error) {
	clusters, err := s.config.Backups.AllClusters(ctx)
	for _, c := range clusters {
		if c.ID == clusterID {
			return c.Scope, nil
		}
	}

	if err != nil {
		return arn.Scope{}, fmt.Errorf("finding cluster %s: %w", clusterID, err)
	}
	return s.config.Home, nil
}
