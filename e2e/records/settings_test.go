//go:build long

package records

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"testing"

	"keyward/internal/base/sealedsetting"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/storage/postgrestest"
)

// rebuiltSettings must need no action from the operator.
var rebuiltSettings = []string{
	"cloudhsm/progress", "damage", "disk space", "hsms need 0.4.0", "hsms need 0.5.0", "last backup",
	"last backup file", "recorded seals", "restored keys", "root key rotation", "spare root key", "trail pruned",
	"trial round", "backup exposure", "backup exposure/saved", "backup exposure/newest", "continuous backups",
}

// rareSettings exist only after events such as a failover or a restore.
var rareSettings = []string{
	"closed", "enclave roots", "endpoint acme", "endpoint authority", "endpoint generation", "known secrets",
	"lost changes", "lost uses", "organization", "replaced secrets", "restore", "trail inherited",
	"trail removed before", "trail retired keys", "trail retention", "trail expired before", "trail absent files",
	"trail exporters",
}

var (
	misleadingAdvice = regexp.MustCompile(`(?m)^(keyward|hint): .*(root.key|admin restore|another installation)`)
	printedSQL       = regexp.MustCompile(`UPDATE setting .*;`)
)

// TestEachSettingCorrupted flips a bit in each setting in turn, and follows the printed advice.
func TestEachSettingCorrupted(t *testing.T) {
	t.Parallel()

	t.Run("sqlite", func(t *testing.T) {
		s := newSite(t, keywardtest.Start(t, keywardtest.Options{Args: []string{"--dev"}}), "")
		s.corruptEachSetting(s.encrypt(s.createHSMKey()))
	})

	t.Run("postgres", func(t *testing.T) {
		url := postgrestest.Database(t, "")
		options := keywardtest.Options{Args: []string{"--dev"}, Trails: t.TempDir()}
		s := newSite(t, keywardtest.Nodes(t, url, 1, options)[0], url)
		s.corruptEachSetting()
	})

	// This setting shows `keyward up` that a PostgreSQL database is its own.
	t.Run("up on postgres", func(t *testing.T) {
		url := postgrestest.Database(t, "")
		s := newSite(t, keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--database", url}}), url)
		s.flags = ""
		ciphertext := s.encrypt(apitest.CreateKey(t, s.Installation))
		s.prints(backUp + `good.kwb`)
		s.Stop()

		s.corruptSetting("administrator access key", ciphertext)
	})
}

func (s *site) corruptEachSetting(ciphertexts ...[]byte) {
	s.prints(`keyward clock advance 1h; keyward admin trail deliver; keyward admin rotate-root-key`)
	s.prints(backUp + `good.kwb`)

	// A restore of the whole backup would lose this key.
	ciphertexts = append(ciphertexts, s.encrypt(apitest.CreateKey(s.t, s.Installation)))
	s.Stop()

	names := slices.Concat(s.column(`SELECT name FROM setting`), rebuiltSettings, rareSettings)
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		s.corruptSetting(name, ciphertexts...)
	}

	s.Up()
	s.awaitDecryption(ciphertexts...)
	s.CheckRecords()
	s.prints(backUp + `last.kwb; keyward admin restore --check last.kwb --passphrase-file paper`)
}

// corruptSetting corrupts and repairs a setting while keyward is stopped. If the setting does not
// exist, it inserts a corrupted one.
func (s *site) corruptSetting(name string, ciphertexts ...[]byte) {
	const store = `INSERT INTO setting (name, value) VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET value = $2`
	original := s.column(`SELECT value FROM setting WHERE name = $1`, name)
	value := []byte(cmp.Or(strings.Join(original, ""), "none"))
	value[len(value)/2] ^= 0x80
	s.edit(store, name, value)

	logged := len(s.Log())
	s.Launch()
	started := s.Ready() == nil
	log := s.Log()[logged:]
	s.t.Logf("with %q corrupted, keyward starts: %t", name, started)

	if started {
		if slices.Contains(rebuiltSettings, name) {
			s.awaitDecryption(ciphertexts...)
		}
		s.Stop()
	} else if !strings.Contains(log, `"setting `+name+`"`) || (name != "root key" && misleadingAdvice.MatchString(log)) {
		s.t.Errorf("the error must blame the setting %q:\n%s", name, log)
	}

	report, err := s.Records("check")
	hash, _, _ := strings.Cut(report, " ")
	switch statement := printedSQL.FindString(log); {
	case started && err == nil:
		return
	case slices.Contains(rebuiltSettings, name):
		s.t.Fatalf("%q was not rebuilt:\n%s\n%s", name, log, report)
	case name == "root key":
		keywardtest.WantTexts(s.t, log, "keyward admin restore-root-key")
		s.prints(`keyward admin restore-root-key FLAGS good.kwb`)
	case statement != "" && s.flags == "":
		s.edit(strings.Replace(statement, "BYTEA", "BLOB", 1))
	case statement != "":
		s.edit(statement)
	case original == nil:
		s.prints(`keyward admin records remove FLAGS `+hash, " 0 still failing")
	default:
		keywardtest.WantTexts(s.t, report, "setting "+name, "keyward admin records restore HASH --file")
		if sealedsetting.Is(name) {
			s.prints(`fails keyward admin records accept FLAGS --all`, "records restore "+hash)
		}
		s.prints(`keyward admin records restore FLAGS --file good.kwb `+hash, "1 record(s) restored, 0 still failing")
	}

	if !started {
		s.Up()
		s.awaitDecryption(ciphertexts...)
		s.Stop()
	}
}
