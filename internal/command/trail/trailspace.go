package trail

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"keyward/internal/base/delay"
	"keyward/internal/command/cli"
	"keyward/internal/command/trail/checkpoint"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
	"keyward/internal/operator"
)

const (
	bytesPerMB = 1_000_000

	// By default, the exporter leaves a tenth of the disk free, up to these limits. Standard output
	// has the lower one, because it is often a one-time export on a workstation.
	maxLogReserve    = 20_000 * bytesPerMB
	maxStdoutReserve = 1000 * bytesPerMB
)

// awaitSpace blocks until the output's disk has room for the records. keyward fails all requests
// on a full disk, whereas events can wait in the database.
func (f *follower) awaitSpace(ctx context.Context, out *checkpoint.Writer, records []string) error {
	var reported time.Time

	for len(records) > 0 {
		file, err := out.File()
		if err != nil || file == nil {
			return err
		}

		shortage, err := f.spaceShortage(file, records)
		if err != nil {
			return fmt.Errorf("measuring the free space for %s: %w", file.Name(), err)
		}
		if shortage == "" {
			break
		}
		if f.Once {
			return cli.Hinted(errors.New(shortage), "free some space or lower --keep-free-mb, and repeat the command")
		}

		if reported.IsZero() {
			f.note("warning: the export is paused: " + shortage)
		}
		if time.Since(reported) >= diagnosis.ExportReportInterval {
			if err := f.reportPause(ctx, shortage); err != nil {
				return err
			}
			reported = time.Now()
		}
		if err := f.keepRotating(ctx, out, file, records[0]); err != nil {
			return err
		}
		if !delay.Sleep(ctx, followEvery) {
			return ctx.Err()
		}
	}

	if reported.IsZero() {
		return nil
	}
	f.note("the disk has space again; resuming the export")
	return f.reportPause(ctx, "")
}

// keepRotating writes one record to an empty log file, without advancing the position. logrotate
// skips an empty file, and would never compress or delete the older ones that occupy the disk.
func (f *follower) keepRotating(ctx context.Context, out *checkpoint.Writer, file *os.File, record string) error {
	info, err := file.Stat()
	if err != nil || f.Output == "" || info.Size() > 0 {
		return err
	}

	position, _ := out.Position()
	if err := out.Write(ctx, []string{record}, position); !errors.Is(err, unix.ENOSPC) {
		return err
	}
	return nil // a completely full disk must not end the pause reports
}

// spaceShortage explains why the records must not be written yet, or returns "".
func (f *follower) spaceShortage(file *os.File, records []string) (string, error) {
	var disk unix.Statfs_t
	if err := unix.Fstatfs(int(file.Fd()), &disk); err != nil {
		return "", err
	}
	size := disk.Blocks * uint64(disk.Bsize)
	free := disk.Bavail * uint64(disk.Bsize)

	required := f.reserve(file, size)
	for _, record := range records {
		required += uint64(len(record)) + 1
	}
	if size == 0 || free >= required { // some FUSE file systems report no size
		return "", nil
	}

	host, _ := os.Hostname()
	return fmt.Sprintf("not enough disk space for %s on %s (%d MB free, %d MB required)",
		cmp.Or(f.Output, "standard output"), cmp.Or(host, "the exporter's host"),
		free/bytesPerMB, required/bytesPerMB+1), nil
}

// reserve returns the number of bytes that must remain free on the file's disk.
func (f *follower) reserve(file *os.File, diskSize uint64) uint64 {
	if f.KeepFreeMB != nil {
		return uint64(*f.KeepFreeMB) * bytesPerMB
	}
	if f.Output == "" {
		return min(diskSize/10, maxStdoutReserve)
	}

	reserve := min(diskSize/10, maxLogReserve)

	var output, database unix.Stat_t
	path := installation.Dir(f.Dir(f.env)).Path(installation.SQLiteFile)
	err := errors.Join(unix.Fstat(int(file.Fd()), &output), unix.Stat(path, &database))
	if err == nil && output.Dev == database.Dev {
		reserve += 2 * uint64(database.Size) // for the nightly backup
	}
	return min(reserve, diskSize/5) // a large database must not stop the export on a roomy disk
}

// reportPause tells the server why the export is paused, or with "" that it has resumed.
func (f *follower) reportPause(ctx context.Context, reason string) error {
	reason = strings.ToValidUTF8(reason[:min(len(reason), operator.MaxPauseReason)], "")

	_, err := f.read(ctx, operator.ReadTrailInput{Paused: &reason}, 0)
	return err
}
