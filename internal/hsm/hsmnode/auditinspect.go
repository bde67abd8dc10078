package hsmnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
)

// inspectAudit reads a part of a stopped HSM's audit log, without changing its directory.
func inspectAudit(ctx context.Context, c *hsmproto.BootConfig) (_ *hsmproto.Inspected, err error) {
	lock, err := lockExisting(ctx, c.Dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()

	dir := filepath.Join(c.Dir, auditFolder)
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return new(hsmproto.Inspected), nil
	}

	// openVault would replace a missing salt.
	if _, err := os.Stat(filepath.Join(c.Dir, saltFile)); err != nil {
		return nil, err
	}
	vault, err := openVault(c.Dir, secret.New(c.PlatformSecret))
	if err != nil {
		return nil, err
	}

	d := vault.get()
	found := &hsmproto.Inspected{HsmID: d.HsmID, ClusterID: d.ClusterID, IncarnationID: d.IncarnationID}
	found.Audit, err = salvageAudit(dir, d.HsmID, vault.audit, *c.Inspect.AuditFrom, hsmproto.InspectedRecords)
	return found, err
}

// salvageAudit returns up to limit records of a log, from a sequence number on. A corrupted log is a
// reason to replace an HSM, so this returns what is readable, with an AuditLost record for each gap.
func salvageAudit(dir, hsmID string, s sealer, from uint64, limit int) ([]hsmproto.AuditRecord, error) {
	commands, failures := auditSpaces(dir, hsmID, defaultAudit)

	var all []hsmproto.AuditRecord
	for _, space := range []*auditSpace{commands, failures} {
		space.sealer = s
		records, err := space.salvage(from, limit)
		if err != nil {
			return nil, fmt.Errorf("hsmnode: reading the audit log: %w", err)
		}
		all = append(all, records...)
	}

	slices.SortStableFunc(all, func(a, b hsmproto.AuditRecord) int {
		return cmp.Compare(a.Sequence, b.Sequence)
	})

	// A gap can have the number of a record in the other space, and the next call begins after it.
	end := min(limit, len(all))
	for end < len(all) && all[end].Sequence == all[end-1].Sequence {
		end++
	}
	return all[:end], nil
}

// salvage reads whole segments until it has limit records.
func (l *auditSpace) salvage(from uint64, limit int) (records []hsmproto.AuditRecord, _ error) {
	starts, err := segmentStarts(l.dir)
	if err != nil {
		return nil, err
	}

	for i, start := range starts {
		last := i+1 == len(starts)
		if !last && starts[i+1] <= from {
			continue
		}

		data, err := l.load(start, maxSegment)
		if err != nil {
			return nil, err
		}

		gap := hsmproto.AuditRecord{Opcode: hsmproto.AuditLost, Sequence: start}
		_, good, err := l.parse(data, start, func(f *auditFrame) bool {
			records = append(records, f.Records...)
			gap.Sequence, gap.Reboot = f.Next, f.Reboot
			return true
		})

		// Only the last segment can end with a torn frame, which no client has seen a result of.
		if err != nil || good < len(data) && !last {
			gap.Through = gap.Sequence
			if !last {
				gap.Through = max(gap.Sequence, starts[i+1]-1)
			}
			records = append(records, gap)
		}

		records = slices.DeleteFunc(records, func(r hsmproto.AuditRecord) bool { return r.Sequence < from })
		if len(records) > limit {
			break
		}
	}
	return records, nil
}

// segmentStarts is like auditSpace.list, but ignores other files.
func segmentStarts(dir string) (starts []uint64, _ error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	for _, e := range entries {
		if start, err := strconv.ParseUint(strings.TrimSuffix(e.Name(), auditSuffix), 16, 64); err == nil {
			starts = append(starts, start)
		}
	}
	return starts, nil
}
