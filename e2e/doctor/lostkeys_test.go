//go:build long

package doctor

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/operatorclient"
	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
	"keyward/internal/storage/postgrestest"
)

// patient is a host or a node whose seal is not in the default place, with a backup destination.
type patient struct {
	*keywardtest.Installation
	t       *testing.T
	dir     string
	options keywardtest.Options
	isNode  bool
}

func onHostAndNodes(t *testing.T, test func(*testing.T, *patient)) {
	t.Parallel()
	keywardtest.NeedTools(t)

	for name, isNode := range map[string]bool{"host": false, "nodes": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newPatient(t, isNode))
		})
	}
}

func newPatient(t *testing.T, isNode bool) *patient {
	p := &patient{t: t, dir: t.TempDir(), isNode: isNode}
	must.Do(t, os.Mkdir(filepath.Join(p.dir, "backups"), 0o700))

	if isNode {
		p.options.Args = []string{"--dev"}
		p.Installation = keywardtest.Nodes(t, postgrestest.Database(t, ""), 2, p.options)[0]
	} else {
		p.options.Args = []string{"--dev", "--empty", "--seal-key", filepath.Join(p.dir, "seal.key")}
		p.Installation = keywardtest.Start(t, p.options)
	}
	return p
}

// sh runs a script. "${owner[@]}" has the flags of a command that needs the seal.
func (p *patient) sh(script string) string {
	p.t.Helper()
	prelude := "owner=(--seal-key seal.key)\n"
	if p.isNode {
		prelude = `export KEYWARD_DATABASE=$DATABASE; owner=(--database-from-env --seal-key "$SEAL_KEY")` + "\n"
	}
	return p.Shell(p.dir, prelude+script, "")
}

func (p *patient) backUp() {
	p.t.Helper()
	p.sh(`keyward admin backup --to backups --keep 14 "${owner[@]}" >newest`)
}

// mark returns a function that goes back to the present state: with keyward's restore on a host, and
// with PostgreSQL's own on nodes.
func (p *patient) mark() (goBack func()) {
	p.t.Helper()
	p.backUp()

	if !p.isNode {
		p.sh("cp newest marked")
		return func() {
			p.sh(`keyward admin restore "$(cat marked)" --data restored --seal-key seal.key --allow-revoked-access`)
			p.Stop()
			p.options.Data = filepath.Join(p.dir, "restored")
			p.Installation = keywardtest.Start(p.t, p.options)
		}
	}

	p.sh(`pg_dump --file=marked.sql "$DATABASE"`)
	return func() {
		database := postgrestest.Database(p.t, "")
		p.sh("psql --quiet --set ON_ERROR_STOP=1 --file marked.sql '" + database + "'")
		p.Installation = p.Join(database, p.options)
	}
}

func (p *patient) rotate(key *string) {
	p.t.Helper()
	must.Value(p.KMS().RotateKeyOnDemand(p.t.Context(), &kms.RotateKeyOnDemandInput{KeyId: key}))(p.t)
	p.Await("the rotation", func() bool {
		in := &kms.ListKeyRotationsInput{KeyId: key}
		return len(must.Value(p.KMS().ListKeyRotations(p.t.Context(), in))(p.t).Rotations) > 0
	})
}

func (p *patient) delete(key *string) {
	p.t.Helper()
	must.Value(p.KMS().ScheduleKeyDeletion(p.t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: key}))(p.t)
	p.backUp()

	p.sh("keyward clock advance 31d")
	p.Await("the deletion", func() bool {
		_, err := p.KMS().DescribeKey(p.t.Context(), &kms.DescribeKeyInput{KeyId: key})
		return err != nil
	})
	p.backUp()
}

func (p *patient) failsWith(code string, caller aws.Config, in *kms.DecryptInput) {
	p.t.Helper()
	_, err := kms.NewFromConfig(caller).Decrypt(p.t.Context(), in)
	if got := apitest.ErrorCode(p.t, err); got != code {
		p.t.Fatalf("Decrypt fails with %v, want %s", err, code)
	}
}

// wantOnly requires one finding about clients, and returns the steps of its repair.
func (p *patient) wantOnly(finding string) []diagnosis.Step {
	p.t.Helper()
	p.sh("keyward doctor --json >report.json || true")

	var report diagnosis.Report
	text := must.Value(os.ReadFile(filepath.Join(p.dir, "report.json")))(p.t)
	must.Do(p.t, json.Unmarshal(text, &report))
	if c := report.Clients; c == nil || len(c.Findings) != 1 || c.Findings[0].Id != finding {
		p.t.Fatalf("want only the finding %s:\n%s", finding, text)
	}
	return report.Clients.Repair
}

// follow requires one finding, and runs the commands of its repair.
func (p *patient) follow(finding string) []diagnosis.Step {
	p.t.Helper()
	steps := p.wantOnly(finding)

	commands := 0
	for _, step := range steps {
		if step.Command != "" {
			commands++
			p.sh(step.Command)
		}
	}
	if commands > 3 {
		p.t.Errorf("the repair takes %d commands: %+v", commands, steps)
	}
	return steps
}

func TestDoctorLeadsToStrandedKeys(t *testing.T) {
	onHostAndNodes(t, func(t *testing.T, p *patient) {
		rotating := apitest.CreateKey(t, p.Installation)
		older := apitest.EncryptText(t, p.Installation, rotating)
		goBack := p.mark()

		p.rotate(rotating)
		ofRotation := apitest.EncryptText(t, p.Installation, rotating)
		newKey := must.Value(p.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{MultiRegion: new(true)}))(t).KeyMetadata.KeyId
		ofNewKey := apitest.EncryptText(t, p.Installation, newKey)
		p.sh("aws kms replicate-key --replica-region eu-west-1 --key-id " + *newKey)
		p.backUp()

		goBack()
		p.backUp()

		p.failsWith("AccessDeniedException", p.Config(), &kms.DecryptInput{CiphertextBlob: ofNewKey})
		p.follow("calls-missing-key")
		apitest.CheckDecrypts(t, p.Installation, ofNewKey)
		p.sh("fails aws kms describe-key --region eu-west-1 --key-id " + *newKey)

		// A later success with other key material must not hide the failure.
		p.failsWith("InvalidCiphertextException", p.Config(), &kms.DecryptInput{CiphertextBlob: ofRotation})
		apitest.CheckDecrypts(t, p.Installation, older)
		p.wantOnly("calls-missing-material")

		// The healthy destination of a ReEncrypt gets no finding.
		in := &kms.ReEncryptInput{CiphertextBlob: ofRotation, DestinationKeyId: apitest.CreateKey(t, p.Installation)}
		if _, err := p.KMS().ReEncrypt(t.Context(), in); err == nil {
			t.Fatal("ReEncrypt succeeds without the key material")
		}
		p.follow("calls-missing-material")
		apitest.CheckDecrypts(t, p.Installation, ofRotation)

		wantNoClientFindings(t, p.Installation)
	})
}

func TestDoctorLeadsToDeletedKeyWithReusedAlias(t *testing.T) {
	onHostAndNodes(t, func(t *testing.T, p *patient) {
		name := func(key *string) {
			must.Value(p.KMS().CreateAlias(t.Context(), &kms.CreateAliasInput{AliasName: new(alias), TargetKeyId: key}))(t)
		}

		// The first backup lacks the rotation.
		key := apitest.CreateKey(t, p.Installation)
		name(key)
		p.backUp()
		p.rotate(key)
		ciphertext := apitest.EncryptText(t, p.Installation, key)
		p.delete(key)

		successor := apitest.CreateKey(t, p.Installation)
		name(successor)
		throughAlias := &kms.DecryptInput{KeyId: new(alias), CiphertextBlob: ciphertext}

		p.failsWith("AccessDeniedException", p.Config(), throughAlias)
		steps := p.follow("calls-deleted-key")
		apitest.CheckDecrypts(t, p.Installation, ciphertext)

		p.failsWith("IncorrectKeyException", p.Config(), throughAlias)
		for _, last := range []diagnosis.Step{steps[len(steps)-1], p.follow("calls-alias")[0]} {
			if last.Command != "" || !strings.Contains(last.Purpose, ":key/"+filepath.Base(*key)) {
				t.Errorf("the advice does not name the old ARN: %+v", last)
			}
		}

		named := must.Value(p.KMS().DescribeKey(t.Context(), &kms.DescribeKeyInput{KeyId: new(alias)}))(t)
		if *named.KeyMetadata.KeyId != filepath.Base(*successor) {
			t.Error("the alias has moved")
		}

		// Once the alias has belonged to the returned key, its removal may be the mistake.
		p.sh("aws kms update-alias --alias-name " + alias + " --target-key-id " + *key + `
			aws kms delete-alias --alias-name ` + alias)
		p.failsWith("IncorrectKeyException", p.Config(), throughAlias)
		p.follow("calls-alias")
		must.Value(p.KMS().Decrypt(t.Context(), throughAlias))(t)
	})
}

func TestDoctorLeadsToDeletedImportedMaterial(t *testing.T) {
	onHostAndNodes(t, func(t *testing.T, p *patient) {
		p.sh(`key=$(aws kms create-key --origin EXTERNAL --query KeyMetadata.KeyId --output text)
			aws kms get-parameters-for-import --key-id $key --wrapping-algorithm RSAES_OAEP_SHA_256 \
				--wrapping-key-spec RSA_2048 --output json >parameters
			jq -r .PublicKey parameters | base64 -d >public.der
			jq -r .ImportToken parameters | base64 -d >token
			openssl rand 32 | openssl pkeyutl -encrypt -pubin -keyform DER -inkey public.der -out wrapped \
				-pkeyopt rsa_padding_mode:oaep -pkeyopt rsa_oaep_md:sha256
			aws kms import-key-material --key-id $key --import-token fileb://token \
				--encrypted-key-material fileb://wrapped --expiration-model KEY_MATERIAL_DOES_NOT_EXPIRE`)

		key := must.Value(p.KMS().ListKeys(t.Context(), nil))(t).Keys[0].KeyId
		ciphertext := apitest.EncryptText(t, p.Installation, key)
		p.backUp()

		p.sh("key=" + *key + `
			aws kms delete-imported-key-material --key-id $key
			fails 1 keyward admin restore-keys --file "$(cat newest)" --key $key "${owner[@]}"
			{ keyward admin locate-key $key --json "${owner[@]}" || true; } | jq -e 'any(.Places[]; .ReturnCommand)'`)
		p.backUp()

		p.failsWith("KMSInvalidStateException", p.Config(), &kms.DecryptInput{CiphertextBlob: ciphertext})
		p.follow("calls-refused")
		apitest.CheckDecrypts(t, p.Installation, ciphertext)
	})
}

// Only the named key loses its policy, and only a key that was in use gets a command to enable it.
func TestAdviceForReturningKeys(t *testing.T) {
	onHostAndNodes(t, func(t *testing.T, p *patient) {
		goBack := p.mark()
		ids := strings.Fields(p.sh(`aws iam create-user --user-name later >/dev/null
			create() { aws kms create-key --query KeyMetadata.KeyId --output text "$@"; }
			policy() { echo '{"Statement": {"Effect": "Allow", "Action": "kms:*", "Resource": "*",
				"Principal": {"AWS": "'$1'"}}}'; }
			create --policy "$(policy arn:aws:iam::111122223333:user/later)" --bypass-policy-lockout-safety-check
			create --policy "$(policy "$(aws sts get-caller-identity --query Arn --output text)")"
			create`))
		ids = ids[len(ids)-3:]
		variables := "locked=" + ids[0] + " strict=" + ids[1] + " deleting=" + ids[2] + "\n"

		p.sh(variables + `aws kms schedule-key-deletion --key-id $deleting
			aws kms get-key-policy --key-id $strict --output text >strict.json`)
		p.backUp()
		goBack()

		p.sh(variables + `
			fails 1 keyward admin restore-keys --missing --dry-run "${owner[@]}" >plan
			eval "$(grep -e '^ *keyward .*--default-policy' plan)"
			aws kms enable-key --key-id $locked
			fails aws kms describe-key --key-id $strict`)

		if p.isNode { // PostgreSQL's restore leaves no date, so the plan has the command
			p.sh(variables + `fails 1 keyward admin restore-keys --missing "${owner[@]}"
				eval "$(grep -e "^ *keyward .*--key .*$strict" plan)"`)
		} else {
			p.sh(variables + `keyward admin restore-keys --missing "${owner[@]}" >result
				grep "enable-key.*$strict" result
				fails 1 grep "enable-key.*$deleting" result`)
		}
		p.sh(variables + `aws kms get-key-policy --key-id $strict --output text | diff - strict.json`)
	})
}

// A team learns nothing about keys outside its account, and a wrong Region is no reason for a restore.
func TestMissingKeysStayHidden(t *testing.T) {
	onHostAndNodes(t, func(t *testing.T, p *patient) {
		ctx := t.Context()
		var account operator.CreateAccountOutput
		in := &operator.CreateAccountInput{AccountId: new("444455556666")}
		must.Do(t, operatorclient.New(p.Config()).Call(ctx, "CreateAccount", in, &account))

		existing := apitest.EncryptText(t, p.Installation, apitest.CreateKey(t, p.Installation))
		key := apitest.CreateKey(t, p.Installation)
		deleted := apitest.EncryptText(t, p.Installation, key)
		p.delete(key)

		access := account.AccessKey
		team, abroad := p.Config(), p.Config()
		team.Credentials = credentials.NewStaticCredentialsProvider(*access.AccessKeyId, *access.SecretAccessKey, "")
		abroad.Region = "eu-west-1"

		for _, ciphertext := range [][]byte{existing, deleted} {
			p.failsWith("AccessDeniedException", team, &kms.DecryptInput{CiphertextBlob: ciphertext})
			p.failsWith("AccessDeniedException", abroad, &kms.DecryptInput{CiphertextBlob: ciphertext})
		}

		wantNoClientFindings(t, p.Installation, "AWS_REGION=eu-west-1")
		wantNoClientFindings(t, p.Installation, "AWS_ACCESS_KEY_ID="+*access.AccessKeyId,
			"AWS_SECRET_ACCESS_KEY="+*access.SecretAccessKey)

		// The team's two events have the same members, and the team cannot open their tokens.
		p.sh("key=" + filepath.Base(*key) + `
			export AWS_ACCESS_KEY_ID=` + *access.AccessKeyId + " AWS_SECRET_ACCESS_KEY=" + *access.SecretAccessKey + `
			aws cloudtrail lookup-events --lookup-attributes AttributeKey=EventName,AttributeValue=Decrypt \
				--output json >events
			fails 1 grep $key events
			jq -e '[.Events[].CloudTrailEvent | fromjson] | length == 2 and
				(map([.errorMessage, (.additionalEventData | map_values(length))]) | unique | length == 1)' events`)

		// Anybody can write a ciphertext of the first version, which has no mark.
		for _, ciphertext := range [][]byte{existing, deleted} {
			forged := append([]byte{1}, ciphertext[8:]...) // from the key ID on
			p.failsWith("InvalidCiphertextException", team, &kms.DecryptInput{CiphertextBlob: forged})
		}

		err := operatorclient.New(team).Call(ctx, "TraceCiphertext", &operator.TraceCiphertextInput{Token: []byte("x")}, nil)
		if apitest.ErrorCode(t, err) != "AccessDeniedException" {
			t.Errorf("a team's TraceCiphertext: %v", err)
		}
	})
}

func wantNoClientFindings(t *testing.T, i *keywardtest.Installation, variables ...string) {
	t.Helper()
	doctor := slices.Concat(variables, []string{"keyward doctor --json"})
	i.Shell(t.TempDir(), "{ "+strings.Join(doctor, " ")+` || true; } | tee report
		jq -e '.error == null and .clients.findings == []' report`, "")
}
