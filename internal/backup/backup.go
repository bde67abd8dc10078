package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/backup/lastcopy"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
	"keyward/internal/operator"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/storage/bucket"
	"keyward/internal/storage/salvage"
	"keyward/internal/storage/sqlite"
)

// ErrUnpacked is returned by Write instead of closing an installation whose newest events cannot be packed. A move would lose them.
var ErrUnpacked = errors.New("the newest events cannot be added to the audit log; see the server log for the cause")

// Request is the input of Write.
type Request struct {
	installation.Config        // the running installation
	To                  string // a directory, in which the file gets a name, or the file
	Keep                int    // how many of the installation's files stay in the directory To; 0 means all
	Storage             *Storage
	// Close closes the installation before, so that it can move. It stays closed if the backup fails.
	Close bool
	// PassphraseFile has a passphrase that opens the file, in addition to the installation's seal. It may be empty.
	PassphraseFile string
	Passphrase     secret.Bytes // replaces PassphraseFile
	// NoCheck skips the test restore that the finished file must pass before it gets its name.
	NoCheck bool
	// EventsSince leaves out older events. If it is zero, the installation's size limit decides.
	EventsSince time.Time
	AllEvents   bool // ignores that limit, as Close does
	// Export is set if To is only a temporary place.
	Export *Export
	// Release is stored in the backup, for example "keyward 0.1.0".
	Release string
	// RestoreRequest is optional: the Restoration.Request of a restore that has not recorded it.
	RestoreRequest string
	// Call calls an operation of the running installation, with the access key that has the ID AccessKeyID.
	Call        func(ctx context.Context, operation string, in, out any) error
	AccessKeyID string

	sequence sequence // zero for a full backup
	lender   *lender  // nil for a full backup
}

func (r Request) continuous() bool { return r.sequence != sequence{} }

// Export moves a finished backup to a place that the installation's user cannot write to.
type Export struct {
	Place string // the absolute path of the file or its directory
	Move  func(file string) (moved string, err error)
}

// Written is the result of Write.
type Written struct {
	Path     string
	Gaps     []Gap          // the file is incomplete if there are any
	Faults   []Fault        // the file is damaged if there are any, and is treated as an incomplete one
	Omitted  []Omission     // these make the file incomplete too
	Warnings []error        // about other parts that the file lacks
	Damage   salvage.Damage // that the copying has met; it is among the Faults
	Unpacked bool           // see operator.BeginBackupOutput
	Inherited

	record record
	size   int64
	root   *rootkey.Ring
	idle   time.Duration // spent waiting for uploads and for clusters that did not respond

	material       materialSet // of a complete continuous backup, or nil
	storedMaterial materialSet // of an incomplete one, or nil

	inventory lastcopy.Inventory // empty if there are Faults
}

// Complete reports whether the file counts as the installation's last backup.
func (w Written) Complete() bool { return len(w.Gaps)+len(w.Faults)+len(w.Omitted) == 0 }

// writer is a backup in progress.
type writer struct {
	Request
	Written
	origin   origin
	database database
	work     installation.Dir // a private directory, because the copy of the database is not encrypted
	place    string           // Request.To as an absolute path
	began    time.Time
	own      ownFiles
	removed  []string // IDs of the files that this one has replaced
	hsms     []string // IDs
	records  string   // the fingerprint of the copy, or "" if it cannot be read

	lendable []string // the cluster backups whose contents are not copied at first

	onlyRecent bool // the older events are not even read

	savedFiles  []auxiliaryFile
	earlierLogs []auxiliaryFile // the HSM audit logs that restores have left
	// clustersFailed is set if the copy has only the cluster backups that existed before.
	clustersFailed bool
}

// Write writes a backup of a running installation. An incomplete file does not count as the installation's last backup, and replaces no complete
// file.
func Write(ctx context.Context, r Request) (_ Written, err error) {
	w := writer{Request: r, began: time.Now().UTC()}
	w.origin, err = r.origin()
	if err != nil {
		return Written{}, err
	}
	if err := w.checkTarget(ctx); err != nil {
		return Written{}, err
	}
	var mount mountWatch
	if err := mount.check(w.directory()); err != nil {
		return Written{}, err
	}
	seals, err := w.seals(ctx)
	if err != nil {
		return Written{}, err
	}
	w.database, err = w.origin.database(ctx)
	if err != nil {
		return Written{}, err
	}
	if err := w.readOwnFiles(ctx, seals.Key()); err != nil {
		return Written{}, err
	}
	if !IsDirectory(w.To) { // before the installation is closed
		if err := w.own.requireReplaceable(ctx, w.To); err != nil {
			return Written{}, err
		}
	}
	workDir := scratchDir // a continuous backup must neither wait for a full one nor block it
	if !w.continuous() {
		workDir = w.origin.workDir
		w.limitEvents(ctx, seals.Key())
		w.record.EventsSince = w.EventsSince.UTC()
		w.warnOfChangedPassphrase(ctx, seals)
	}
	size, err := w.database.Size(ctx, w.EventsSince)
	if err != nil {
		return Written{}, err
	}
	var release func() error
	w.work, release, err = workDir(size)
	if err != nil {
		return Written{}, err
	}
	defer func() { err = errors.Join(err, release()) }()
	if err := requireFree(w.work, size); err != nil { // the installation may need the space for its changes
		return Written{}, err
	}
	if w.Close {
		if err := w.checkBeforeClosing(ctx, size); err != nil {
			return Written{}, err
		}
	}
	defer r.Progress("", 0)
	if err := w.begin(ctx); err != nil {
		return Written{}, err
	}
	if w.lender != nil {
		w.lendable = w.lender.find(ctx, unlockedStorage{w.Storage, seals.Key()}, w.place)
	}
	if seals, err = w.copyDatabase(ctx, seals); err != nil {
		return Written{}, err
	}
	if err := w.prove(ctx, seals.Key()); err != nil {
		return Written{}, err
	}
	w.root = seals.Key()
	w.listClusterBackups(ctx)
	w.savedFiles = w.readAuxiliary(savedDirs...)
	if !w.continuous() {
		w.earlierLogs = w.readAuxiliary(HsmLogsDir)
	}
	if err := mount.check(w.directory()); err != nil { // copying the database may have taken long
		return Written{}, err
	}
	err = w.writeFile(ctx, seals)
	if err == nil && w.Export != nil {
		w.Path, err = w.Export.Move(w.Path)
	}
	if w.Path != "" && w.record.complete() { // even if an old one could not be removed
		if unnoted := w.end(ctx, seals); unnoted != nil {
			err = errors.Join(err, fmt.Errorf("%s is complete, but could not be recorded as the installation's latest backup: %w", w.Path, unnoted))
		}
	}
	w.listMaterial(ctx, err)
	return w.Written, err
}

// end tells the installation that the file is complete.
func (w *writer) end(ctx context.Context, seals *rootkey.Seals) error {
	file := w.stored()
	if !w.continuous() {
		in := w.ending(seals)
		in.Versioned = w.versioned(ctx)
		in.File = &file.Path
		in.Size = &file.Size
		in.Machine = &file.Machine
		in.Records = operation.Optional(w.records)
		in.LostKeys = w.describeLosses()
		if !w.record.EventsSince.IsZero() {
			in.EventsSince = &w.record.EventsSince
			in.EventsLimited = &w.record.Limited
		}
		return w.Call(ctx, "EndBackup", in, nil)
	}

	return w.Call(ctx, "EndContinuousBackup", &operator.EndContinuousBackupInput{
		Run:     &w.sequence.run,
		Number:  &w.sequence.number,
		File:    &file.Path,
		Size:    &file.Size,
		Machine: &file.Machine,
		Records: operation.Optional(w.records),

		LostKeys: w.describeLosses(),
	}, nil)
}

// stored describes the finished file. After an error, the job merely cannot confirm that it exists.
func (w Written) stored() diagnosis.StoredFile {
	path, _ := Abs(w.Path)
	machine, _ := os.Hostname()
	return diagnosis.StoredFile{Path: path, Size: w.size, Machine: machine}
}

// ending describes the seals of the file, so that the installation notices when none of them works any more. It also names the removed files.
func (w *writer) ending(seals *rootkey.Seals) *operator.EndBackupInput {
	var fingerprints []string
	for _, s := range seals.List() {
		if s.ID != w.record.OwnSeal {
			fingerprints = append(fingerprints, seals.Fingerprint(s.ID))
		}
	}
	removed := slices.DeleteFunc(w.removed, func(id string) bool { return id == "" }) // files of releases before 0.4.0
	return &operator.EndBackupInput{
		Seals: new(strings.Join(fingerprints, " ")), OwnPassphrase: new(w.record.OwnSeal != 0), Proved: new(true), Checked: new(!w.NoCheck),
		RemovedFiles: operation.Optional(strings.Join(removed[:min(len(removed), operator.MaxRemovedFiles)], " ")), // others count as missing
		BesideData:   w.besideData(),
		FileId:       operation.Optional(w.record.ID),
	}
}

// besideData returns diagnosis.LastFile.BesideData for the finished file.
func (w *writer) besideData() *bool {
	if w.Database != "" {
		return nil
	}
	if bucket.IsURL(w.Path) {
		return new(false)
	}
	shares, err := installation.Dir(w.Data).SharesFileSystem(w.Path)
	if err != nil {
		return nil
	}
	return &shares
}

// seals returns the root key with all seals of the installation. If there is a passphrase for the backup, it opens the root key, too.
func (w *writer) seals(ctx context.Context) (*rootkey.Seals, error) {
	seals, err := installation.ReadSeals(ctx, w.Config)
	if err != nil {
		return nil, err
	}
	if w.Passphrase.Empty() {
		if w.PassphraseFile == "" {
			return seals, w.requireLastingSeal(ctx, seals.List())
		}
		if err := w.readPassphrase(ctx, seals); err != nil || w.Passphrase.Empty() {
			return seals, err
		}
	}
	by, err := rootkey.Passphrase(w.Passphrase)
	if err != nil {
		return nil, err
	}
	added, isNew, err := seals.Add(by)
	if isNew {
		w.record.OwnSeal = added.ID
		if weak := rootkey.CheckStrength(by); weak != nil && !slices.Contains(w.Warnings, weak) {
			w.Warnings = append(w.Warnings, weak)
		}
	}
	return seals, err
}

// readPassphrase sets w.Passphrase. A file that would be lost with the installation is not enough.
// An unreadable one does not stop a backup that the recovery passphrase opens.
func (w *writer) readPassphrase(ctx context.Context, seals *rootkey.Seals) (err error) {
	w.Passphrase, err = ReadPassphrase(w.PassphraseFile)
	if errors.Is(err, os.ErrPermission) && slices.ContainsFunc(seals.List(), rootkey.Seal.IsRecoveryPassphrase) {
		w.omit(w.PassphraseFile, err)
		return nil
	}
	if err != nil {
		return err
	}

	lost, err := w.origin.contains(w.PassphraseFile)
	if err == nil && lost {
		err = w.requireLastingSeal(ctx, seals.List())
	}
	if err != nil {
		return fmt.Errorf("%s: %w", w.PassphraseFile, err)
	}
	return nil
}

func (w *writer) copyPath() string { return w.work.Path(installation.SQLiteFile) }

// begin tells the installation about the file, and closes the installation if the request says so.
func (w *writer) begin(ctx context.Context) error {
	w.Progress("preparing the backup", 0)
	place, err := Abs(w.To)
	if err != nil {
		return err
	}
	if w.Export != nil {
		place = w.Export.Place
	}
	w.place = place
	begun, err := w.register(ctx)
	if err != nil {
		return err
	}
	if begun.Settings != nil {
		w.record.Settings = &Settings{Command: "up", Flags: begun.Settings}
		if w.Database != "" {
			w.record.Settings.Command = "serve"
		}
	}
	if err := w.origin.requireRunning(); err != nil {
		return err
	}
	w.Unpacked = aws.ToBool(begun.Unpacked)
	if w.Close && w.Unpacked {
		return ErrUnpacked
	}
	if w.Close { // now it is known which installation that closes
		w.Progress("closing the installation", 0)
		if err := w.Call(ctx, "BeginBackup", &operator.BeginBackupInput{Close: &w.Close}, &begun); err != nil {
			return err
		}
		for _, place := range begun.Journals {
			w.Warnings = append(w.Warnings, fmt.Errorf("a node has exited and may have left audit events in %q, "+
				"which would be missing from this backup: pass that directory to a node of the new installation as "+
				"its --outage-dir", place))
		}
	}
	return nil
}

// register lists the file before it exists, and sets its ID. Otherwise a crash after the rename would leave a file that no later backup may
// replace.
func (w *writer) register(ctx context.Context) (begun operator.BeginBackupOutput, err error) {
	machine, _ := os.Hostname() // only for messages

	if w.continuous() {
		w.record.ID = w.sequence.String()
		err = w.Call(ctx, "BeginContinuousBackup", &operator.BeginContinuousBackupInput{
			Run:     &w.sequence.run,
			Number:  &w.sequence.number,
			Place:   new(Join(w.place, ContinuousDir)),
			Machine: &machine,
		}, &begun)
		return begun, err
	}

	err = w.Call(ctx, "BeginBackup", &operator.BeginBackupInput{
		FileId: aws.String(rand.Text()), Place: &w.place, Machine: &machine, Keep: new(int64(w.Keep)),
		S3Config: operation.Optional(w.Storage.configPath()),
	}, &begun)
	w.record.ID = aws.ToString(begun.FileId)
	return begun, err
}

// copyDatabase makes the copy, and returns a root key that fits it. That has the copy's secret, but was read before the copy: a later one may
// refuse its proofs.
func (w *writer) copyDatabase(ctx context.Context, seals *rootkey.Seals) (*rootkey.Seals, error) {
	// A rotation of the root key changes the key of clusters' backups, which an earlier copy lacks. So the copy is made again.
	for before := (rootkey.SecretID{}); ; {
		current, err := installation.CurrentSecret(ctx, w.Config)
		if err != nil {
			return nil, err
		}
		if current == before {
			break
		}
		if before = current; seals.Key().Require(current) != nil {
			if seals, err = w.seals(ctx); err == nil {
				err = seals.Key().Require(current)
			}
		}
		if err == nil {
			err = w.copyWithClusters(ctx)
		}
		if err != nil {
			return nil, err
		}
	}
	if err := w.chooseBorrowed(ctx, seals.Key()); err != nil { // any cluster backup may be needed
		w.lendable = nil
		w.record.Borrowed = nil
		return w.copyDatabase(ctx, seals)
	}
	if err := sqlite.SplitEvents(ctx, w.copyPath(), w.work.Path(eventsFile), w.EventsSince, w.record.Borrowed...); err != nil {
		return nil, err
	}
	return seals, sqlite.Check(ctx, w.copyPath())
}

// copyWithClusters makes a copy that has the newest backups of all clusters. They are made after the copy, because the material of a key is made
// before its record: so they have the material of every key in the copy.
func (w *writer) copyWithClusters(ctx context.Context) (err error) {
	w.Progress("copying the database", 0)
	if w.onlyRecent {
		w.Damage, err = w.database.CopyRecent(ctx, w.copyPath(), w.EventsSince)
	} else {
		w.Damage, err = w.database.Copy(ctx, w.copyPath(), w.EventsSince, w.lendable...)
	}
	if err != nil {
		return err
	}
	if w.Close && len(w.Damage.Missing) > 0 {
		return fmt.Errorf("a move would lose events, so run keyward admin trail repair first: %q", w.Damage.Describe())
	}

	began := time.Now()
	err = w.addClusterBackups(ctx)
	w.clustersFailed = err != nil
	if w.clustersFailed || len(w.Gaps) > 0 {
		w.idle += time.Since(began)
	}

	if err == nil || w.Close || ctx.Err() != nil {
		return err
	}
	w.Warnings = append(w.Warnings, fmt.Errorf("backing up the clusters: %w", err))
	return nil
}

func (w *writer) addClusterBackups(ctx context.Context) (err error) {
	for stale := true; stale; {
		w.Progress("backing up the clusters", 0)
		var made operator.BackUpClustersOutput
		if err := w.Call(ctx, "BackUpClusters", &operator.BackUpClustersInput{Checkpoints: new(w.continuous())}, &made); err != nil {
			return err
		}
		if stale, err = w.database.renew(ctx, w.copyPath(), w.noteClusters(made.Clusters), w.lendable); err != nil {
			return err
		}
	}
	return nil
}

// noteClusters notes the gaps and the HSMs of the clusters, and returns the IDs of their backups.
func (w *writer) noteClusters(clusters []operator.ClusterBackup) (backups []string) {
	w.Gaps, w.hsms = nil, nil
	for _, c := range clusters {
		if c.BackupId != nil {
			backups = append(backups, *c.BackupId)
		}
		if !aws.ToBool(c.Complete) {
			w.Gaps = append(w.Gaps, Gap{aws.ToString(c.ClusterId), c.Created})
		}
		w.hsms = append(w.hsms, c.HsmIds...)
	}
	return backups
}

// noteFailedClusters notes a gap for every cluster in the copy if addClusterBackups has failed.
func (w *writer) noteFailedClusters(ctx context.Context, store cloudhsm.Store) error {
	if !w.clustersFailed {
		return nil
	}

	w.Gaps = nil
	clusters, err := fault.SkipCorrupted(store.AllClusters(ctx))
	for _, c := range clusters {
		if !c.Serving() {
			continue
		}
		gap := Gap{ClusterID: c.ID}
		if latest, err := cloudhsm.LatestBackup(ctx, store, c); err == nil {
			gap.Since = &latest.Created
		}
		w.Gaps = append(w.Gaps, gap)
	}
	return err
}
