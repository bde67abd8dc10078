//go:build long

package trail

import (
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/operatorclient"
	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
	"keyward/internal/storage/postgrestest"
	"keyward/internal/storage/sqlite"
)

const day = 24 * time.Hour

// busySite is an installation whose clock can be advanced.
type busySite struct {
	*keywardtest.Installation
	t   *testing.T
	dir string
	db  *sql.DB
	key *string

	location string // the flags with which admin commands open the data
}

func newBusySite(t *testing.T, i *keywardtest.Installation, url string) *busySite {
	s := &busySite{Installation: i, t: t, dir: t.TempDir()}
	s.connect(url)
	s.key = apitest.CreateKey(t, i)
	s.sh(`umask 077; echo 'correct horse battery staple' >paper`)
	return s
}

func (s *busySite) connect(url string) {
	driver := "pgx"
	s.location = ` --database "$DATABASE" --seal-key "$SEAL_KEY"`
	if url == "" {
		driver, url = "sqlite", sqlite.URI(filepath.Join(s.Data, "keyward.db"), "mode=ro&_pragma=busy_timeout(10000)")
		s.location = " --data " + s.Data
	}

	db := must.Get(sql.Open(driver, url))
	db.SetMaxIdleConns(0)
	s.t.Cleanup(func() { must.Do(s.t, db.Close()) })
	s.db = db
}

func startHost(t *testing.T, args ...string) *busySite {
	return newBusySite(t, keywardtest.Start(t, keywardtest.Options{Args: append(args, "--empty", "--dev")}), "")
}

func (s *busySite) sh(script string) string {
	s.t.Helper()
	return strings.TrimSpace(s.Shell(s.dir, script, ""))
}

func (s *busySite) decode(script string, into any) {
	s.t.Helper()
	must.Do(s.t, json.Unmarshal([]byte(s.sh(script)), into))
}

func (s *busySite) retention(flags string) (r operator.GetTrailRetentionOutput) {
	s.t.Helper()
	s.decode("keyward admin trail retention --json "+flags, &r)
	return r
}

// encrypt makes calls whose events have about 3 KB after compression, and returns their request IDs.
func (s *busySite) encrypt(calls int) (ids []string) {
	for range calls {
		var noise strings.Builder
		for range 170 {
			noise.WriteString(rand.Text())
		}

		out := must.Value(s.KMS().Encrypt(s.t.Context(), &kms.EncryptInput{
			KeyId: s.key, Plaintext: []byte("x"), EncryptionContext: map[string]string{"noise": noise.String()},
		}))(s.t)
		id, _ := middleware.GetRequestIDMetadata(out.ResultMetadata)
		ids = append(ids, id)
	}
	return ids
}

// passDays makes calls on each day, and delivers their events.
func (s *busySite) passDays(days, calls int) {
	for range days {
		s.encrypt(calls)
		s.sh("keyward admin trail deliver; keyward clock advance 24h")
	}
}

func (s *busySite) number(query string) (n int64) {
	s.t.Helper()
	must.Do(s.t, s.db.QueryRow(query).Scan(&n))
	return n
}

func (s *busySite) awaitPruning() {
	s.t.Helper()
	r := s.retention("")
	cutoff := r.Time.AddDate(0, 0, -int(r.Days)).Add(-2 * time.Hour)

	// Files expire whole. The events of backups and restores lack the rehearsal clock's offset, so they
	// can share a file with much later ones.
	query := fmt.Sprint(`SELECT count(*) FROM trail_segment s LEFT JOIN trail_file f ON f.seq = s.file
		WHERE coalesce(f.newest_ms, s.last_ms) < `, cutoff.UnixMilli())

	s.Await("old events to leave the database", func() bool { return s.number(query) == 0 })
}

func (s *busySite) backUp(flags string) (file string) {
	s.t.Helper()
	return s.sh("keyward admin backup --check --passphrase-file paper --to " + s.t.TempDir() + s.location + " " + flags)
}

func (s *busySite) restoreToHost(file, flags string) *busySite {
	s.t.Helper()
	data := filepath.Join(s.t.TempDir(), "data")
	s.sh(fmt.Sprintf("keyward admin restore %s --passphrase-file paper --data %s --seal-key %[2]s/seal.key %s", file, data, flags))

	restored := *s
	restored.Installation = keywardtest.Start(s.t, keywardtest.Options{Data: data, Args: []string{"--dev"}})
	restored.connect("")
	return &restored
}

func (s *busySite) encryptEvents() (n int) {
	for _, e := range apitest.LookUp(s.t, s.Installation, cloudtrail.LookupEventsInput{}) {
		if *e.EventName == "Encrypt" {
			n++
		}
	}
	return n
}

// requireShortHistory checks that the tools admit to seeing nothing before a time.
func (s *busySite) requireShortHistory(before time.Time) {
	s.t.Helper()

	var access struct{ CountedSince, LastUsed time.Time }
	s.decode("keyward admin key access --json "+*s.key, &access)
	if access.CountedSince.Before(before) || access.LastUsed.IsZero() {
		s.t.Errorf("key access claims %+v, but events before %v are gone", access, before)
	}

	var found operator.FindEventsOutput
	must.Do(s.t, operatorclient.New(s.Config()).Call(s.t.Context(), "FindEvents", &operator.FindEventsInput{}, &found))
	if found.CompleteSince == nil || found.CompleteSince.Before(before) {
		s.t.Errorf("the console's event history claims to begin at %v", found.CompleteSince)
	}

	var report diagnosis.Report
	s.decode("keyward doctor --json || [ $? = 3 ]", &report)

	// The time alone is no proof: another line has the time of the restored backup.
	since := access.CountedSince.Format("2006-01-02 15:04")
	if !strings.Contains(fmt.Sprint(report.Unchecked), "before "+since) {
		s.t.Errorf("the doctor does not say that it sees events only since %s: %+v", since, report.Unchecked)
	}
}

func TestRetentionDays(t *testing.T) {
	t.Parallel()
	s := startHost(t)
	began := s.retention("").Time
	s.passDays(1, 3)
	s.passDays(4, 0)

	s.sh("fails 1 keyward admin trail retention --days 2")
	s.sh("fails 2 keyward admin trail retention --days 1 --yes")
	if r := s.retention(""); r.Days != 90 || r.ChangedTime != nil {
		t.Fatalf("without confirmation: %+v", r)
	}

	s.retention("--days 2 --yes")
	s.awaitPruning()
	if callers := apitest.Callers(t, s.Installation, "PutTrailRetention"); len(callers) != 1 {
		t.Errorf("the change was recorded for %v", callers)
	}

	s.retention("--days 90") // needs no confirmation
	s.requireShortHistory(began.Add(2 * day))
	s.sh("keyward admin trail deliver; keyward admin trail verify")
	if n := s.encryptEvents(); n != 0 {
		t.Errorf("the database has %d old events", n)
	}
}

func TestRetentionWithoutLogFiles(t *testing.T) {
	t.Parallel()
	url := postgrestest.Database(t, "")
	s := newBusySite(t, keywardtest.Nodes(t, url, 1, keywardtest.Options{Args: []string{"--dev"}})[0], url)
	s.encrypt(1)
	s.sh("keyward clock advance 100h")

	in := operator.PutTrailRetentionInput{Days: new(int64(2))}
	err := operatorclient.New(s.Config()).Call(t.Context(), "PutTrailRetention", &in, nil)
	if code := apitest.ErrorCode(t, err); code != "ValidationException" {
		t.Errorf("without consent to the loss: %v", err)
	}

	if r := s.retention("--days 2 --yes"); r.WritesLogFiles || !r.LosesEvents {
		t.Errorf("got %+v", r)
	}
	s.awaitPruning()
}

func TestBackupSizeLimit(t *testing.T) {
	t.Parallel()

	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		startHost(t).checkBackupLimit(func(s *busySite) string { return filepath.Join(s.Data, "trail") })
	})

	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		url, trails := postgrestest.Database(t, ""), t.TempDir()
		node := keywardtest.Nodes(t, url, 1, keywardtest.Options{Trails: trails, Args: []string{"--dev"}})[0]
		newBusySite(t, node, url).checkBackupLimit(func(*busySite) string { return filepath.Join(trails, "0") })
	})
}

func (s *busySite) checkBackupLimit(trailOf func(*busySite) string) {
	const days, calls = 6, 100 // 300 KB a day

	eventsSince := func(file string) time.Time {
		var report struct{ EventsSince time.Time }
		s.decode("keyward admin restore --check --json --passphrase-file paper "+file, &report)
		return report.EventsSince
	}

	began := s.retention("--in-backups 1MB --yes").Time
	if since := eventsSince(s.backUp("")); !since.IsZero() {
		s.t.Errorf("a quiet installation's backup begins at %v", since)
	}

	s.passDays(days, calls)
	s.sh("keyward admin trail deliver")
	limited := s.backUp("")

	const gap = `{ keyward doctor --json || true; } | jq -e '.installation[] | select(.name == "history" and .state == "at risk")'`
	keywardtest.WantTexts(s.t, s.sh(gap), "111122223333")

	restored := s.restoreToHost(limited, "")
	kept := restored.number(`SELECT sum(count) FROM trail_segment`)
	if kept < 2*calls || kept > 4*calls {
		s.t.Errorf("1 MB has %d events", kept)
	}
	restored.requireShortHistory(began.Add(2 * day))

	// Lookups by key need the index.
	var usage operator.FindEventsOutput
	restored.decode(`aws cloudtrail lookup-events --max-results 5 --lookup-attributes AttributeKey=EventName,AttributeValue=Encrypt \
		--query '{Events: Events[].{EventId: EventId}}'`, &usage)
	if len(usage.Events) == 0 {
		s.t.Error("the restored index finds no event")
	}

	restored.sh("keyward admin trail verify")
	restored.sh("keyward admin trail verify --trail " + trailOf(s) + " --to " + began.Add(4*day).Format(time.RFC3339))

	// New nodes can write only the files of the restored events.
	url, trails, seal := postgrestest.Database(s.t, ""), s.t.TempDir(), filepath.Join(s.dir, "nodes.key")
	s.sh(fmt.Sprintf("keyward admin restore %s --passphrase-file paper --database %q --seal-key %s", limited, url, seal))
	node := keywardtest.Nodes(s.t, url, 1, keywardtest.Options{Trails: trails, Seal: seal, Args: []string{"--dev"}})[0]
	node.Shell(s.dir, `keyward admin trail deliver
		keyward admin trail verify --database "$DATABASE" --seal-key "$SEAL_KEY" --trail `+trails+"/0", "")

	s.restoreToHost(limited, "--without-events").requireShortHistory(began.Add(days * day))

	if since := eventsSince(s.backUp("--event-days 30")); since.After(began) {
		s.t.Errorf("with --event-days 30, the backup begins at %v", since)
	}
	s.sh("hasGap() { " + gap + "; }; fails 4 hasGap")
	if since := eventsSince(s.backUp("--close")); !since.IsZero() {
		s.t.Errorf("a move's backup begins at %v", since)
	}
}

// TestLimitedBackupOfCorruptedEvents must not replace older backups, or clear the doctor's finding.
func TestLimitedBackupOfCorruptedEvents(t *testing.T) {
	t.Parallel()
	const backUp = "keyward admin backup --passphrase-file paper --to ."

	for name, damage := range map[string]func(s *busySite){
		"old event": func(s *busySite) {
			s.erasePage(`SELECT pageno FROM dbstat WHERE name = 'trail_segment' AND pagetype = 'leaf'
				ORDER BY path LIMIT 1`)
			s.Up()
			s.sh(backUp + "; fails 75 " + backUp + " --event-days 90")
		},
		"index": func(s *busySite) {
			s.erasePage(`SELECT rootpage FROM sqlite_schema WHERE name = 'trail_segment_age'`)
			s.Up()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startHost(t)
			s.retention("--in-backups 1MB --yes")
			s.passDays(5, 100)
			s.Stop()

			damage(s)
			s.sh("fails 75 " + backUp + s.location)
		})
	}
}

// erasePage overwrites the database page whose number the query returns.
func (s *busySite) erasePage(query string) {
	const dd = "dd if=/dev/zero of=%s/keyward.db bs=4096 count=1 seek=%d conv=notrunc"
	s.sh(fmt.Sprintf(dd, s.Data, s.number(query)-1))
}

// TestDoctorLimitsSlowBackups follows the doctor's repair. A real backup of this size takes hours.
func TestDoctorLimitsSlowBackups(t *testing.T) {
	t.Parallel()
	s := startHost(t)
	end := operator.EndBackupInput{Seals: new("0123456789abcdef"), File: new("/backups/large.kwb"), Size: new(int64(100e9))}
	must.Do(t, operatorclient.New(s.Config()).Call(t.Context(), "EndBackup", &end, nil))

	repairs := func() (commands []string) {
		var out operator.CheckInstallationOutput
		must.Do(t, operatorclient.New(s.Config()).Call(t.Context(), "CheckInstallation", &operator.CheckInstallationInput{}, &out))
		for _, check := range out.Checks {
			if check.Name == diagnosis.CheckRetention {
				commands = append(commands, check.Repair[0].Command)
			}
		}
		return commands
	}

	found := repairs()
	if len(found) != 1 {
		t.Fatalf("the doctor's repairs: %v", found)
	}
	s.sh(found[0] + " --yes")
	if left := repairs(); left != nil {
		t.Errorf("after the repair: %v", left)
	}
}

// TestFixedDiskRecipe runs the sizing guide's recipe, and searches the archive as the guide does.
func TestFixedDiskRecipe(t *testing.T) {
	t.Parallel()
	const page = "../../docs/operations/sizing.md"

	archive := &objectStore{objects: map[string]storedObject{}}
	server := httptest.NewServer(archive)
	defer server.Close()

	s := startHost(t, "--trail-days", "7")
	block := func(name string) string {
		return "export AWS_ENDPOINT_URL_S3=" + server.URL + "\n" + keywardtest.Script(keywardtest.Blocks(t, page, name, "sh"))
	}
	s.sh(strings.Replace(block("limits"), "retention ", "retention --yes ", 1))

	ids := s.encrypt(1)
	for range 10 {
		s.passDays(1, 1)
		s.sh(block("upload"))
	}
	s.awaitPruning()

	s.Await("old log files to be removed", func() bool {
		s.sh("keyward admin trail deliver; keyward clock advance 1s")
		var report struct{ RemovedLogFiles int }
		s.decode("keyward admin trail verify --json", &report)
		return report.RemovedLogFiles > 0
	})

	for path, object := range archive.objects { // in place of aws s3 sync
		file := filepath.Join(s.dir, "archive", path)
		must.Do(t, os.MkdirAll(filepath.Dir(file), 0o700))
		must.Do(t, os.WriteFile(file, object.body, 0o600))
	}
	if found := s.sh("KEY=" + *s.key + "\n" + block("search")); !strings.Contains(found, ids[0]) {
		t.Errorf("the archive lacks the first request:\n%s", found)
	}
}

// TestRestoreKeysWithAShortHistory could otherwise bring back a key that was deleted on purpose.
func TestRestoreKeysWithAShortHistory(t *testing.T) {
	t.Parallel()
	original := startHost(t)
	older := original.backUp("")
	stranded := *apitest.CreateKey(t, original.Installation)
	newer := original.backUp("")

	s := original.restoreToHost(older, "--without-events")
	restoreKeys := "keyward admin restore-keys --missing --passphrase-file paper --file " + newer + s.location
	s.sh(restoreKeys + " --dry-run")

	s.retention("--days 2 --yes")
	s.passDays(4, 1)
	s.awaitPruning()

	s.sh("fails " + restoreKeys)
	if n := apitest.CountKeys(t, s.Installation); n != 1 {
		t.Errorf("the installation has %d keys", n)
	}
	s.sh(restoreKeys + " --key " + stranded)
}
