//go:build long

// Package records edits the databases of installations with plain SQL, and repairs them with the printed commands.
package records

import (
	"database/sql"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	trailtypes "github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
	"keyward/internal/storage/postgrestest"
	"keyward/internal/storage/sqlite"
)

func TestMain(m *testing.M) { postgrestest.Main(m, keywardtest.Cleanup) }

// site is an installation, and a connection of somebody without a seal.
type site struct {
	*keywardtest.Installation
	t     *testing.T
	db    *sql.DB
	dir   string
	flags string // name the data and the seal
}

func newSite(t *testing.T, i *keywardtest.Installation, url string) *site {
	keywardtest.EditsRecords(t)
	s := &site{Installation: i, t: t, dir: t.TempDir()}
	if url == "" {
		s.db = must.Get(sql.Open("sqlite", sqlite.URI(filepath.Join(i.Data, "keyward.db"), "_pragma=busy_timeout(10000)")))
	} else {
		s.db, s.flags = must.Get(sql.Open("pgx", url)), `--database "$DATABASE" --seal-key "$SEAL_KEY"`
	}
	t.Cleanup(func() { must.Do(t, s.db.Close()) })
	return s
}

// onBoth runs a test with `keyward up` on SQLite, and with a node.
func onBoth(t *testing.T, args []string, test func(*testing.T, *site)) {
	t.Parallel()
	t.Run("up", func(t *testing.T) {
		t.Parallel()
		test(t, newSite(t, keywardtest.Start(t, keywardtest.Options{Args: append([]string{"--empty"}, args...)}), ""))
	})
	t.Run("node", func(t *testing.T) {
		t.Parallel()
		url := postgrestest.Database(t, "")
		test(t, newSite(t, keywardtest.Nodes(t, url, 1, keywardtest.Options{Args: args})[0], url))
	})
}

func (s *site) edit(statement string, args ...any) {
	s.t.Helper()
	result, err := s.db.ExecContext(s.t.Context(), statement, args...)
	if err != nil || !strings.HasPrefix(statement, "CREATE") && must.Get(result.RowsAffected()) == 0 {
		s.t.Fatalf("%s has changed nothing: %v", statement, err)
	}
}

// prints runs a script, in which FLAGS stands for the flags of the data and the seal.
func (s *site) prints(script string, want ...string) string {
	s.t.Helper()
	out := s.Shell(s.dir, "exec 2>&1; umask 077; echo correct horse battery staple >paper\n"+strings.ReplaceAll(script, "FLAGS", s.flags), "")
	keywardtest.WantTexts(s.t, out, want...)
	return out
}

// user returns a client of a new user without permissions.
func (s *site) user(name string) *kms.Client {
	users := iam.NewFromConfig(s.Config())
	must.Get(users.CreateUser(s.t.Context(), &iam.CreateUserInput{UserName: &name}))
	key := must.Get(users.CreateAccessKey(s.t.Context(), &iam.CreateAccessKeyInput{UserName: &name})).AccessKey
	return kms.NewFromConfig(s.Config(), func(o *kms.Options) {
		o.Credentials = credentials.NewStaticCredentialsProvider(*key.AccessKeyId, *key.SecretAccessKey, "")
	})
}

func (s *site) decrypts(client *kms.Client, box []byte) bool {
	_, err := client.Decrypt(s.t.Context(), &kms.DecryptInput{CiphertextBlob: box}, func(o *kms.Options) { o.BaseEndpoint = &s.Endpoint })
	return err == nil
}

func (s *site) hashOf(name string) string {
	out, _ := s.Records("check") // fails for bad records
	return regexp.MustCompile(`(?m)^(\w+)  ` + name + ` `).FindStringSubmatch(out)[1]
}

func (s *site) events(name string) int {
	named := []trailtypes.LookupAttribute{{AttributeKey: trailtypes.LookupAttributeKeyEventName, AttributeValue: &name}}
	return len(apitest.LookUp(s.t, s.Installation, cloudtrail.LookupEventsInput{LookupAttributes: named}))
}

// TestEditedRows forges a key, a grant and a user. They permit nothing, fail only their own calls, and nothing makes them valid but their owner.
func TestEditedRows(t *testing.T) {
	onBoth(t, []string{"--dev"}, func(t *testing.T, s *site) {
		ctx, i := t.Context(), s.Installation
		opened, granted, untouched, doomed := apitest.CreateKey(t, i), apitest.CreateKey(t, i), apitest.CreateKey(t, i), apitest.CreateKey(t, i)
		openedBox, grantedBox, box := apitest.EncryptText(t, i, opened), apitest.EncryptText(t, i, granted), apitest.EncryptText(t, i, untouched)
		nobody, climber := s.user("nobody"), s.user("climber")
		for _, name := range []string{"admin", "climber"} {
			must.Get(s.KMS().CreateGrant(ctx, &kms.CreateGrantInput{
				KeyId: granted, Name: &name, GranteePrincipal: new("arn:aws:iam::111122223333:user/" + name), Operations: []types.GrantOperation{"Decrypt"},
			}))
		}
		must.Get(s.KMS().ScheduleKeyDeletion(ctx, &kms.ScheduleKeyDeletionInput{KeyId: doomed, PendingWindowInDays: new(int32(7))}))
		s.prints(`keyward admin backup FLAGS --to good.kwb --passphrase-file paper`)
		s.Stop()
		s.edit(`UPDATE kms_key SET policy = '{"Statement":{"Effect":"Allow","Principal":"*","Action":"*","Resource":"*"}}', deletion_ms = 1, due_ms = 1 WHERE id = $1`, opened)
		s.edit(`UPDATE kms_grant SET grantee = (SELECT id FROM iam_entity WHERE name = 'nobody'), grantee_arn = 'arn:aws:iam::111122223333:user/nobody' WHERE name = 'climber'`)
		s.edit(`UPDATE iam_entity SET attached = '["arn:aws:iam::aws:policy/AdministratorAccess"]' WHERE name = 'climber'`)
		s.Up()
		refused := func(after string) {
			t.Helper()
			if s.decrypts(nobody, openedBox) || s.decrypts(nobody, grantedBox) || s.decrypts(climber, box) {
				t.Fatalf("an edited row permits a call after %s", after)
			}
			apitest.CheckDecrypts(t, i, box)
			apitest.CheckDecrypts(t, i, grantedBox)
		}
		refused("a start")

		var found operator.FindKeysOutput
		must.Do(t, operatorclient.New(s.Config()).Call(ctx, "FindKeys", &operator.FindKeysInput{}, &found))
		users := must.Get(iam.NewFromConfig(s.Config()).ListUsers(ctx, &iam.ListUsersInput{})).Users
		if grants := must.Get(s.KMS().ListGrants(ctx, &kms.ListGrantsInput{KeyId: granted})).Grants; len(found.Keys) != 3 || len(users) != 2 || len(grants) != 1 {
			t.Errorf("lists have %d keys, %d users and %d grants", len(found.Keys), len(users), len(grants))
		}
		s.prints(`keyward doctor || echo status $?`, "status 3", "iam_entity", "keyward admin records check")
		keywardtest.WantTexts(t, apitest.Scrape(t, i), "\nkeyward_bad_records 3\n")
		keywardtest.WantTexts(t, s.Log(), `record="kms_key 111122223333 us-east-1 `+*opened)
		if n := s.events("ReportBadRecord"); n != 3 {
			t.Errorf("%d events for three bad records", n)
		}

		_, _ = s.KMS().UpdateKeyDescription(ctx, &kms.UpdateKeyDescriptionInput{KeyId: opened, Description: new("changed")}) // must fail
		_, _ = iam.NewFromConfig(s.Config()).UpdateUser(ctx, &iam.UpdateUserInput{UserName: new("climber"), NewPath: new("/up/")})
		s.prints(`keyward admin rotate-root-key; keyward clock advance 8d
			keyward admin backup FLAGS --to bad.kwb --passphrase-file paper || echo status $?
			fails keyward admin restore --check bad.kwb --passphrase-file paper
			keyward admin restore bad.kwb --data restored --seal-key restored/seal.key --passphrase-file paper
			fails keyward admin records check --data restored`, "status 75", *opened+": its record failed the integrity check", "kms_grant", "3 record(s) failed the integrity check")
		refused("changes and a rotation")
		s.Await("the due deletion", func() bool { return len(must.Get(s.KMS().ListKeys(ctx, &kms.ListKeysInput{})).Keys) == 3 })

		s.edit(`UPDATE iam_entity SET attached = 'null' WHERE name = 'climber'`)
		s.prints(`keyward admin restore-keys FLAGS --file good.kwb --key `+*opened+`
			keyward admin records remove FLAGS `+s.hashOf("kms_grant")+`
			keyward admin records accept FLAGS `+s.hashOf("iam_entity"), "restored its record", "1 record(s) accepted, 0 still failing")
		refused("the repair")
		apitest.CheckDecrypts(t, i, openedBox)
		s.prints(`keyward admin backup FLAGS --to good.kwb --passphrase-file paper; keyward doctor`)
		if s.CheckRecords(); s.events("AcceptRecords") != 1 || s.events("RemoveRecords") != 1 {
			t.Error("the trail lacks the repairs")
		}
	})
}

func (s *site) eraseProofs() {
	for table := range strings.FieldsSeq(`setting account iam_entity access_key session cluster backup cluster_copy key_store kms_key kms_alias kms_grant`) {
		must.Get(s.db.ExecContext(s.t.Context(), `UPDATE `+table+` SET proof = $1`, []byte{}))
	}
}

// TestAllProofsErased is the worst fault that this code can have.
func TestAllProofsErased(t *testing.T) {
	onBoth(t, nil, func(t *testing.T, s *site) {
		box := apitest.EncryptText(t, s.Installation, apitest.CreateKey(t, s.Installation))
		s.prints(`keyward admin rotate-root-key`)
		s.Stop()
		s.eraseProofs()
		s.edit(`DELETE FROM setting WHERE name = 'root key rotation'`)
		if s.Launch(); s.Ready() == nil {
			t.Fatal("keyward starts without proofs")
		}
		keywardtest.WantTexts(t, s.Log(), "hint: keyward admin records check")
		s.prints(`fails keyward admin records check FLAGS; keyward admin recover FLAGS >/dev/null
			keyward admin records accept --older FLAGS || echo status $?; keyward admin records accept --all FLAGS`, "accept --all if", "0 record(s) accepted", "status 1", " 0 still failing")
		s.Up()
		apitest.CheckDecrypts(t, s.Installation, box)

		s.Stop()
		s.edit(`DELETE FROM setting WHERE name = 'first account'`)
		if s.Launch(); s.Ready() == nil {
			t.Fatal("keyward has chosen a first account")
		}
	})
}

// TestKeysInHSMs edits the rows that direct HSMs, and accepts them while keyward runs.
func TestKeysInHSMs(t *testing.T) {
	t.Parallel()
	s := newSite(t, keywardtest.Start(t, keywardtest.Options{Args: []string{"--dev"}}), "")
	dated, listed := exampletest.CreateKey(t, s.Installation), exampletest.CreateKey(t, s.Installation)
	boxes := [][]byte{apitest.EncryptText(t, s.Installation, dated), apitest.EncryptText(t, s.Installation, listed)}
	s.Stop()
	s.edit(`UPDATE kms_key SET deletion_ms = 1, due_ms = 1 WHERE id = $1`, dated)
	s.edit(`INSERT INTO kms_discard (account, region, id, origin, store_id, backing_key_id)
		SELECT account, region, id, origin, store_id, backing_key_id FROM kms_key WHERE id = $1`, listed)
	s.edit(`UPDATE key_store SET guesses = 1`)
	s.edit(`UPDATE cluster SET version = version + 1`)
	s.Up()
	s.prints(`keyward admin records accept --all`, "3 record(s) accepted, 1 still failing")
	s.prints(`keyward admin records accept ` + s.hashOf("kms_discard") + `; keyward clock advance 30d`)
	for _, box := range boxes {
		s.Await("a key in the HSMs to decrypt", func() bool { return s.decrypts(s.KMS(), box) })
	}
}

// TestForgedMessages sends the machines orders, and stores a genuine one again. A rotation takes no HSM out.
func TestForgedMessages(t *testing.T) {
	t.Parallel()
	url := postgrestest.Database(t, "")
	s := newSite(t, keywardtest.Nodes(t, url, 3, keywardtest.Options{Machines: t.TempDir()})[0], url)
	s.edit(`CREATE TABLE seen (LIKE hsm_call);
		CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO seen VALUES (NEW.*); RETURN NULL; END $$;
		CREATE TRIGGER keep AFTER UPDATE ON hsm_call FOR EACH ROW WHEN (NEW.method = 'Make') EXECUTE FUNCTION keep()`)
	store := s.CreateKeyStore(s.dir)
	key := must.Get(s.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: &store})).KeyMetadata.KeyId
	box := apitest.EncryptText(t, s.Installation, key)
	text := func(query string) (result string) {
		must.Do(t, s.db.QueryRowContext(t.Context(), query).Scan(&result))
		return result
	}
	const incarnations = `SELECT body::jsonb ->> 'hsms' FROM cluster`
	before := text(incarnations)

	const again = `INSERT INTO hsm_call (host, hsm, method, request, recipient, sender, number, proof) SELECT host, hsm, `
	s.edit(again + `'Discard', 'null', recipient, sender, number + 5000, proof FROM seen`)
	s.edit(again + `'Discard', 'null', '', '', 0, '' FROM seen`)
	s.edit(again + `method, request, recipient, sender, number, proof FROM seen WHERE reply NOT LIKE '%"Error"%'`)
	s.Await("the answers to the repeated requests", func() bool {
		return text(`SELECT count(*) FROM hsm_call WHERE method = 'Make' AND reply IS NULL`) == "0"
	})
	if answered := text(`SELECT string_agg(DISTINCT reply, '') FROM hsm_call WHERE method IN ('Make', 'Discard')`); answered != `{"Error":"the HSM's machine has executed the request, but its reply was lost"}` {
		t.Errorf("forged and repeated requests got the answers %s", answered)
	}
	s.prints(`keyward admin rotate-root-key`)
	if apitest.CheckDecrypts(t, s.Installation, box); text(incarnations) != before {
		t.Errorf("the HSMs have changed from %s to %s", before, text(incarnations))
	}
	s.CheckRecords()

	s.edit(`INSERT INTO node (id, schema, seal, client_key, proof) VALUES ('intruder', 9999, 0, 'fingerprint', '')`)
	s.edit(`CREATE FUNCTION forge() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.report := NEW.report || ' '; RETURN NEW; END $$;
		CREATE TRIGGER forge BEFORE UPDATE ON hsm_report FOR EACH ROW EXECUTE FUNCTION forge(); UPDATE hsm_report SET report = report`)
	for _, record := range []string{"hsm_call ", "node intruder", "hsm_report hsm-"} {
		s.Await("the log to name "+record, func() bool { return strings.Contains(s.Log(), `record="`+record) })
	}
}
