//go:build long

package backup

import (
	"bytes"
	"database/sql"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
	"keyward/internal/storage/sqlite"
)

// damagedTrail is an installation with a ciphertext, delivered events, and a newest segment that is in no file.
type damagedTrail struct {
	*keywardtest.Installation
	t      *testing.T
	dir    string
	flags  string // select the installation
	key    *string
	sealed []byte
}

func newDamagedTrail(t *testing.T, i *keywardtest.Installation, flags string) *damagedTrail {
	d := &damagedTrail{Installation: i, t: t, dir: t.TempDir(), flags: flags, key: apitest.CreateKey(t, i)}
	for range 30 { // segments for several pages
		d.sealed = apitest.EncryptText(t, i, d.key)
		d.pack()
	}
	d.expect("umask 077; echo correct horse battery staple >passphrase; keyward admin trail deliver")
	apitest.EncryptText(t, i, d.key)
	d.pack()
	return d
}

func (d *damagedTrail) pack() {
	must.Do(d.t, operatorclient.New(d.Config()).Call(d.t.Context(), "BeginBackup", struct{}{}, nil))
}

// lookUp counts the events of Encrypt. It returns 0 after an error, such as throttling.
func (d *damagedTrail) lookUp() int {
	found, err := cloudtrail.NewFromConfig(d.Config()).LookupEvents(d.t.Context(), &cloudtrail.LookupEventsInput{
		LookupAttributes: []types.LookupAttribute{{AttributeKey: types.LookupAttributeKeyEventName, AttributeValue: new("Encrypt")}},
	})
	if err != nil {
		return 0
	}
	return len(found.Events)
}

// expect runs commands that must succeed and print some texts.
func (d *damagedTrail) expect(commands string, texts ...string) {
	d.t.Helper()
	out, err := d.Paste(d.dir, "", commands)
	if err != nil {
		d.t.Fatal(err)
	}
	for _, text := range texts {
		if !strings.Contains(out, text) {
			d.t.Errorf("%s does not print %q:\n%s", commands, text, out)
		}
	}
}

// backUp checks that the key works and gets into a backup, which reports the damage.
func (d *damagedTrail) backUp(report string) {
	d.t.Helper()
	apitest.CheckDecrypts(d.t, d.Installation, d.sealed)
	d.expect("keyward admin backup --to night.kwb --passphrase-file passphrase "+d.flags+"; echo status $?",
		report, "keyward admin trail repair", "status 75")
	d.expect("keyward admin restore --check night*.kwb --passphrase-file passphrase", "1 key", report)
}

// checkRepaired checks that the trail goes on with at least some of its 31 events of Encrypt.
func (d *damagedTrail) checkRepaired(events int, verifyFlags, verdict, status string) {
	d.t.Helper()
	apitest.CreateKey(d.t, d.Installation)
	d.Await("the intact events to be found", func() bool { return d.lookUp() >= events })
	d.expect("keyward admin trail deliver && { keyward admin trail verify "+verifyFlags+"; echo status $?; }", verdict, "status "+status)
	d.expect("keyward admin backup --to night.kwb --passphrase-file passphrase " + d.flags + " 2>said && fails grep -e damage -e corrupt said")
}

// awaitNewDigestName waits until the second in the newest digest's name is over. A database that has
// lost its list of files would otherwise choose that name again, which verify reports as a conflict.
func (d *damagedTrail) awaitNewDigestName() {
	d.t.Helper()
	pattern := filepath.Join(d.Data, "trail/AWSLogs/*/CloudTrail-Digest/*/*/*/*/*.json.gz")
	digests := must.Get(filepath.Glob(pattern))
	newest := slices.Max(digests)
	end := must.Get(time.Parse("20060102T150405Z.json.gz", newest[strings.LastIndex(newest, "_")+1:]))

	d.Await("the newest digest's second to pass", func() bool { return time.Since(end) >= time.Second })
}

// flipSegment flips a bit of the newest segment.
func flipSegment(t *testing.T, db *sql.DB) {
	var data []byte
	var seq int64
	must.Do(t, db.QueryRow(`SELECT seq, data FROM trail_segment ORDER BY seq DESC LIMIT 1`).Scan(&seq, &data))
	data[len(data)/2] ^= 1
	must.Get(db.Exec(`UPDATE trail_segment SET data = $1 WHERE seq = $2`, data, seq))
}

func overwrite(t *testing.T, path string, offset int64, size int) {
	file := must.Get(os.OpenFile(path, os.O_WRONLY, 0))
	must.Get(file.WriteAt(bytes.Repeat([]byte{0xaa}, size), offset))
	must.Do(t, file.Close())
}

func TestDamagedEventsInSQLite(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		page    string // the table or index whose first leaf is overwritten
		change  func(*testing.T, *sql.DB)
		report  string
		status  string // of verify
		events  int
		verdict string
	}{
		"a page of segments": {page: "trail_segment", report: "unreadable rows of trail_segment", events: 25, verdict: "no longer holds the events", status: "1"},
		"a page of batches":  {page: "audit_batch", report: "unreadable rows of audit_batch", events: 31, verdict: "valid, but incomplete", status: "0"},
		"a page of files":    {page: "trail_file", report: "unreadable rows of trail_file", events: 31, verdict: "the database has no record of this file", status: "1"},
		"a page of terms":    {page: "trail_term", report: "no event is missing", events: 31, verdict: ": valid\n", status: "0"},
		"an index":           {page: "trail_segment_file", report: "no event is missing", events: 31, verdict: ": valid\n", status: "0"},
		"a bit in a segment": {change: flipSegment, report: "events of account 111122223333", events: 30, verdict: "valid, but incomplete", status: "0"},
		"a bit in a batch": {change: func(_ *testing.T, db *sql.DB) {
			must.Get(db.Exec(`INSERT INTO audit_batch (events, after) VALUES (?, 0)`, []byte("1 z}\n")))
		}, report: "the new events in row", events: 31, verdict: "valid, but incomplete", status: "0"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDamagedTrail(t, keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}}), "")
			d.Kill() // a stop would deliver the newest segment
			path := filepath.Join(d.Data, "keyward.db")
			db := must.Get(sql.Open("sqlite", sqlite.URI(path, "")))
			var page int64
			if c.change != nil {
				c.change(t, db)
			} else {
				must.Do(t, db.QueryRow(`SELECT pageno FROM dbstat WHERE name = ? AND pagetype = 'leaf' ORDER BY path`, c.page).Scan(&page))
			}
			must.Do(t, db.Close())
			if page > 0 {
				overwrite(t, path, (page-1)*4096, 4096)
			}
			d.Up()
			d.backUp(c.report)
			d.expect("fails keyward admin trail repair", "stop keyward up")
			d.Stop()
			d.expect("mkdir disk && mv " + path + "* disk && ln -s $PWD/disk/keyward.db " + path)
			d.expect("keyward admin trail repair --confirm && test -L "+path, c.report)
			d.awaitNewDigestName()
			d.Up()
			d.checkRepaired(c.events, "", c.verdict, c.status)
		})
	}
}

// TestDamagedEventsHideNoKey lowers the number of rows in a page of keys, which a scan does not notice.
func TestDamagedEventsHideNoKey(t *testing.T) {
	t.Parallel()
	d := &damagedTrail{Installation: keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}}), t: t, dir: t.TempDir()}
	apitest.CreateKey(t, d.Installation)
	apitest.CreateKey(t, d.Installation)
	d.Stop()
	path := filepath.Join(d.Data, "keyward.db")
	db := must.Get(sql.Open("sqlite", sqlite.URI(path, "")))
	var page int64
	must.Do(t, db.QueryRow(`SELECT pageno FROM dbstat WHERE name = 'kms_key' AND pagetype = 'leaf' AND ncell > 1`).Scan(&page))
	must.Do(t, db.Close())
	file := must.Get(os.ReadFile(path))
	file[(page-1)*4096+4]--
	must.Do(t, os.WriteFile(path, file, 0o600))
	d.expect("fails keyward admin trail repair --confirm", "kms_key is corrupted too")
	d.Up()
	d.expect("umask 077; echo correct horse battery staple >passphrase; keyward admin backup --to . --passphrase-file passphrase; echo status $?",
		"the table kms_key", "status 75")
}

// TestDamagedEventsOfNodes repairs a bit and two pages while a node runs.
func TestDamagedEventsOfNodes(t *testing.T) {
	t.Parallel()
	server, trail := postgrestest.Start(t), t.TempDir()
	url := server.Database(t, "")
	const flags = `--database "$DATABASE" --seal-key "$SEAL_KEY"`
	d := newDamagedTrail(t, keywardtest.Nodes(t, url, 1, keywardtest.Options{Args: []string{"--trail", trail}})[0], flags)
	d.Stop()
	db := must.Get(sql.Open("pgx", url))
	flipSegment(t, db)
	must.Do(t, db.Close())
	var segments, terms string
	query(t, url, `SELECT current_setting('data_directory') || '/' || pg_relation_filepath('trail_segment')`, &segments)
	query(t, url, `SELECT current_setting('data_directory') || '/' || pg_relation_filepath('trail_term')`, &terms)

	// PostgreSQL puts a row wherever there is room. The page must have segments, but not the flipped one.
	var page int64
	query(t, url, `WITH s AS (SELECT seq, (ctid::text::point)[0]::bigint AS page FROM trail_segment)
		SELECT min(page) FROM s WHERE page <> (SELECT page FROM s ORDER BY seq DESC LIMIT 1)`, &page)

	server.Shutdown(t)
	overwrite(t, segments, page*8192, 8192)
	overwrite(t, terms, 0, 8192)
	server.Restart(t)
	d.Up()
	d.backUp("unreadable rows of trail_segment")
	d.expect("keyward doctor --json; true", "keyward admin trail repair")
	d.expect("fails keyward admin trail repair "+flags, "unreadable rows of trail_segment", "nothing was removed")
	d.expect("keyward admin trail repair --confirm "+flags, "unreadable rows of trail_segment", "events of account 111122223333")
	d.checkRepaired(15, flags+" --trail "+trail, "corrupted events removed", "1")
}
