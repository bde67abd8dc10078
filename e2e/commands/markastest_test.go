//go:build long

package commands

import (
	"path/filepath"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

const (
	createBillingKey = `echo 'keys: [{aliases: [alias/billing]}]' >seed.yaml; keyward admin seed seed.yaml
		`
	wantMarkEvent = `keyward admin trail deliver
		aws cloudtrail lookup-events --lookup-attributes AttributeKey=EventName,AttributeValue=MarkAsTest |
			jq -e '.Events | length == 1'`
)

func TestMarkAsTest(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	dir := t.TempDir()
	backUpAndRestore := func(name string) string {
		return `(umask 077; echo correct horse battery staple >paper)
			keyward admin backup --to ` + name + `.kwb --passphrase-file paper
			keyward admin restore ` + name + `.kwb --data ` + name + ` --passphrase-file paper
			`
	}

	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	i.Shell(dir, createBillingKey+backUpAndRestore("rehearsal")+"fails keyward admin mark-as-test --yes", "")
	i.Stop()

	// The suggested directory must be a new one, and the copy of a real installation is real.
	said := i.Shell(dir, "fails timeout 60 keyward up --dev --data rehearsal --listen 127.0.0.1:0 2>&1", "")
	keywardtest.WantTexts(t, said, "up --dev --data rehearsal-2", "admin mark-as-test --data rehearsal")

	keywardtest.WantTexts(t, i.Shell(dir, "fails keyward admin mark-as-test 2>&1", "yes\n"), "alias/billing")
	i.Shell(dir, "fails keyward up --dev --check; keyward admin mark-as-test --yes", "")

	i.Up()
	i.Shell(dir, wantMarkEvent+`
		fails keyward clock advance 1h
		fails keyward doctor --production --json >report
		jq -e 'any(.. | objects; .name == "mode")' report
		keyward admin rotate-root-key
		`+backUpAndRestore("copy"), "")

	restored := keywardtest.Start(t, keywardtest.Options{Data: filepath.Join(dir, "copy"), Args: []string{"--dev"}})
	restored.Shell(dir, "keyward clock advance 1h", "")
}

func TestMarkNodesAsTest(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	const flags = ` --database "$DATABASE" --seal-key "$SEAL_KEY"`
	dir, database := t.TempDir(), postgrestest.Database(t, "")
	node := keywardtest.Nodes(t, database, 1, keywardtest.Options{Trails: t.TempDir()})[0]

	said := node.Shell(dir, createBillingKey+"fails timeout 60 keyward serve --dev --listen 127.0.0.1:0 2>&1"+flags, "")
	keywardtest.WantTexts(t, said, "admin mark-as-test")

	// The chart runs this check.
	const check = `KEYWARD_DATABASE=$DATABASE keyward serve --check --dev=true --database-from-env --seal-key "$SEAL_KEY"`
	node.Shell(dir, "check() { "+check+"; }; fails check", "")

	keywardtest.WantTexts(t, node.Shell(dir, "keyward admin mark-as-test --yes 2>&1"+flags, ""), "alias/billing")
	node.Shell(dir, check+"\n"+wantMarkEvent, "")
	node.Join(database, keywardtest.Options{Args: []string{"--dev"}}).Shell(dir, "keyward clock advance 1h", "")
}
