package target

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/backup"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
	"keyward/internal/storage/bucket"
	"keyward/internal/systemd"
)

// Time limits of the doctor's checks on the service's host.
const (
	nextSealTimeout     = 20 * time.Second
	nextSettingsTimeout = time.Minute
	backupDirTimeout    = 10 * time.Second
)

// Examine implements Examiner.
func (t *serviceTarget) Examine(
	ctx context.Context, account aws.Config, checks []diagnosis.Check, production bool,
) []diagnosis.Check {
	s := t.Service
	if t.facts != nil {
		if unit, err := s.Backup.Reload(ctx); err == nil { // it may have run again
			t.noteBackup(unit)
		}
		return diagnosis.ExamineService(checks, *t.facts)
	}

	t.facts = &diagnosis.ServiceFacts{
		Name:         s.ShortName(),
		Node:         s.IsNode(),
		Files:        s.Files,
		TimerEnabled: s.Timer.Enabled && s.Timer.Active,
		BackupError:  s.Backup.Err,
		HasConfig:    s.Flag("config") != "",
	}
	t.facts.UpgradePending = s.UpgradePending()
	t.noteBackup(s.Backup)
	if endpoint, err := s.Endpoint(); err == nil {
		t.facts.HandedOver = endpoint.AccessKeyID == ""
	}
	if key, err := account.Credentials.Retrieve(ctx); err == nil {
		t.facts.OwnerSession = key.SessionToken != ""
	}

	if !diagnosis.StartAtRisk(checks) { // the server may already have spent an attempt on the PIN
		t.facts.SealError = tryNextSeal(ctx, s)
		t.facts.SettingsError = CheckNextSettings(ctx, s)
	}

	if dir := s.Backup.Flag("to"); production && !s.IsNode() && s.Backup.Err == nil && dir != "" {
		if strings.HasSuffix(dir, ".kwb") {
			dir = backup.DestinationOf(dir)
		}
		t.facts.BackupDir = dir
		t.facts.BesideData, t.facts.BackupDirError = sharesFileSystem(installation.Dir(s.Data()), dir)
	}
	if url := s.Backup.Flag("to"); production && s.Backup.Err == nil && bucket.IsURL(url) {
		t.facts.Bucket = examineBucket(ctx, s, url)
	}
	return diagnosis.ExamineService(checks, *t.facts)
}

// RepairHint implements Examiner.
func (t *serviceTarget) RepairHint() string {
	if !t.asOwner {
		return ""
	}
	return "run keyward doctor --fix, or load your credentials before you paste the commands"
}

// SealCommand implements Examiner. In a root shell, commands find the service and its seal.
func (t *serviceTarget) SealCommand(command string, _ []string) string { return command }

// SealCommand implements Examiner.
func (p *podTarget) SealCommand(command string, _ []string) string {
	return p.PodFacts.SealCommand(command)
}

// UnfinishedUpgrade implements Examiner.
func (t *serviceTarget) UnfinishedUpgrade() string {
	if !t.UpgradePending() {
		return ""
	}
	upgrade := diagnosis.UnfinishedUpgrade(t.ShortName())
	return upgrade.Text + " After the repair, run: " + upgrade.Repair[0].Command
}

// RepairHint implements Examiner.
func (p *podTarget) RepairHint() string {
	return terminal.Command("kubectl", "exec", "-it", "deploy/"+p.Name, "--", "keyward", "doctor", "--fix")
}

// WithPublicURL implements Examiner.
func (p *podTarget) WithPublicURL(warnings []string) []string {
	for n, warning := range warnings {
		warnings[n] = strings.ReplaceAll(warning, p.localURL(), p.URL)
	}
	return warnings
}

// Examine implements Examiner.
func (p *podTarget) Examine(
	ctx context.Context, _ aws.Config, checks []diagnosis.Check, production bool,
) []diagnosis.Check {
	facts := p.PodFacts
	if production && bucket.IsURL(p.Backups) {
		versioned, err := hasVersioning(ctx, &backup.Storage{S3Config: p.S3Config}, p.Backups)
		facts.Bucket = &diagnosis.BucketFacts{URL: p.Backups, Versioned: versioned, Err: err}
	}
	return diagnosis.ExaminePod(checks, facts)
}

// examineBucket uses the credentials and the proxy of the nightly backup.
func examineBucket(ctx context.Context, s *systemd.Service, url string) *diagnosis.BucketFacts {
	if !backup.IsDirectory(url) {
		url = backup.DestinationOf(url)
	}
	facts := &diagnosis.BucketFacts{URL: url}

	storage := backup.Storage{S3Config: s.Backup.Flag("s3-config")}
	if storage.Environment, facts.Err = s.Backup.FullEnvironment(ctx); facts.Err != nil {
		return facts
	}

	facts.Err = s.Run(func() (err error) {
		facts.Versioned, err = hasVersioning(ctx, &storage, url)
		return err
	})
	return facts
}

func hasVersioning(ctx context.Context, storage *backup.Storage, url string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, backupDirTimeout)
	defer cancel()

	b, err := storage.Bucket(url)
	if err != nil {
		return false, err
	}

	setting, err := b.Versioning(ctx, "") // an object would show only an earlier setting
	return setting == bucket.VersioningEnabled, err
}

func (t *serviceTarget) noteBackup(unit *systemd.Unit) {
	t.facts.BackupFailed = unit.Failed
	t.facts.BackupIncomplete = unit.ExitStatus == cli.StatusIncomplete
}

// tryNextSeal unlocks the root key with the user, environment and flags of the next startup.
func tryNextSeal(ctx context.Context, s *systemd.Service) error {
	ctx, cancel := context.WithTimeout(ctx, nextSealTimeout)
	defer cancel()

	return s.Run(func() error {
		_, err := installation.ReadSeals(ctx, s.Installation())
		return err
	})
}

// CheckNextSettings validates the settings of the next startup, as setup does.
func CheckNextSettings(ctx context.Context, s *systemd.Service) error {
	ctx, cancel := context.WithTimeout(ctx, nextSettingsTimeout)
	defer cancel()

	err := s.CheckSettings(ctx)
	if err == nil && s.LacksPortCapability() {
		return fmt.Errorf("listen: the unit lacks CAP_NET_BIND_SERVICE, which %s requires", s.Flag("listen"))
	}
	return err
}

// sharesFileSystem returns in time even if a file server hangs.
func sharesFileSystem(data installation.Dir, path string) (bool, error) {
	if bucket.IsURL(path) {
		return false, nil
	}

	var shares bool
	done := make(chan error, 1)
	go func() {
		var err error
		shares, err = data.SharesFileSystem(path)
		done <- err
	}()

	select {
	case err := <-done:
		return shares, err
	case <-time.After(backupDirTimeout):
		return false, fmt.Errorf("%s did not respond within %v", path, backupDirTimeout)
	}
}
