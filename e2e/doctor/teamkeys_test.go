//go:build long

package doctor

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

const (
	teamAccount = "444455556666"
	teamRegion  = "eu-west-1"
)

// member is a user of the team. The operator never has its access key.
type member struct {
	p               *patient
	name            string
	keyID, password string
}

// config follows the installation through restores.
func (m member) config() aws.Config {
	config := m.p.Config()
	config.Region = teamRegion
	config.Credentials = credentials.NewStaticCredentialsProvider(m.keyID, m.password, "")
	return config
}

func (m member) kms() *kms.Client { return kms.NewFromConfig(m.config()) }
func (m member) iam() *iam.Client { return iam.NewFromConfig(m.config()) }
func (m member) arn() string      { return "arn:aws:iam::" + teamAccount + ":user/" + m.name }

// teamAdmin reads the file that keyward admin create-account has written.
func (p *patient) teamAdmin() member {
	key := strings.Fields(p.sh("source " + teamAccount + ".env; echo $AWS_ACCESS_KEY_ID $AWS_SECRET_ACCESS_KEY"))
	return member{p, "admin", key[0], key[1]}
}

func (m member) addUser(name string) member {
	t := m.p.t
	must.Value(m.iam().CreateUser(t.Context(), &iam.CreateUserInput{UserName: &name}))(t)
	key := must.Value(m.iam().CreateAccessKey(t.Context(), &iam.CreateAccessKeyInput{UserName: &name}))(t).AccessKey
	return member{m.p, name, *key.AccessKeyId, *key.SecretAccessKey}
}

func (m member) allow(user member, key *string) {
	policy := fmt.Sprintf(`{"Statement": {"Effect": "Allow", "Action": ["kms:Encrypt", "kms:Decrypt"], "Resource": %q}}`, *key)
	in := &iam.PutUserPolicyInput{UserName: &user.name, PolicyName: new("key"), PolicyDocument: &policy}
	must.Value(m.iam().PutUserPolicy(m.p.t.Context(), in))(m.p.t)
}

// keyFor returns a key with the default policy that a user has used, and the user's ciphertext.
func (m member) keyFor(user member) (key *string, ciphertext []byte) {
	key = must.Value(m.kms().CreateKey(m.p.t.Context(), nil))(m.p.t).KeyMetadata.Arn
	m.allow(user, key)
	return key, user.encrypt(key)
}

// lockedKeyFor returns a key whose policy allows only a user.
func (m member) lockedKeyFor(user member) *string {
	policy := fmt.Sprintf(`{"Statement": {"Effect": "Allow", "Principal": {"AWS": %q}, "Action": "kms:*", "Resource": "*"}}`, user.arn())
	in := &kms.CreateKeyInput{Policy: &policy, BypassPolicyLockoutSafetyCheck: true}
	return must.Value(m.kms().CreateKey(m.p.t.Context(), in))(m.p.t).KeyMetadata.Arn
}

func (m member) recreate(user member) member {
	t := m.p.t
	must.Value(m.iam().DeleteAccessKey(t.Context(), &iam.DeleteAccessKeyInput{UserName: &user.name, AccessKeyId: &user.keyID}))(t)
	must.Value(m.iam().DeleteUser(t.Context(), &iam.DeleteUserInput{UserName: &user.name}))(t)
	return m.addUser(user.name)
}

func (m member) encrypt(key *string) (ciphertext []byte) {
	m.p.Await("the encryption", func() bool {
		out, err := m.kms().Encrypt(m.p.t.Context(), &kms.EncryptInput{KeyId: key, Plaintext: []byte("secret")})
		if err == nil {
			ciphertext = out.CiphertextBlob
		}
		return err == nil
	})
	return ciphertext
}

func (m member) decrypts(ciphertext []byte) bool {
	_, err := m.kms().Decrypt(m.p.t.Context(), &kms.DecryptInput{CiphertextBlob: ciphertext})
	return err == nil
}

// teamReport returns the team's part of doctor --all.
func (p *patient) teamReport() diagnosis.Report {
	p.t.Helper()
	var survey diagnosis.Survey
	must.Do(p.t, json.Unmarshal([]byte(p.sh("keyward doctor --all --json || true")), &survey))

	at := slices.IndexFunc(survey.Scopes, func(r diagnosis.Report) bool { return r.Account == teamAccount && r.Region == teamRegion })
	if at < 0 {
		p.t.Fatalf("the doctor does not examine the team: %+v", survey)
	}
	return survey.Scopes[at]
}

func findingsOf(r diagnosis.Report) (all []string) {
	for _, part := range r.Parts() {
		for _, f := range part.Findings {
			all = append(all, f.Id)
		}
	}
	return all
}

var (
	shellCommand  = regexp.MustCompile(`(?m)^ +eval .*$`)
	furtherAction = regexp.MustCompile(`(?m)^ +(\(eval |aws |keyward admin create-account ).*$`)
)

// paste runs a command of keyward, and then the commands that it prints, in the operator's shell.
func (p *patient) paste(command string) (printed string) {
	p.t.Helper()
	printed = p.sh(command)
	p.t.Logf("$ %s\n%s", command, printed)

	for _, next := range furtherAction.FindAllString(printed, -1) {
		p.sh(next)
	}
	return printed
}

// walk follows the doctor until an application decrypts. It expects one finding in each round.
func (p *patient) walk(app member, ciphertext []byte, findings ...string) {
	p.t.Helper()

	for _, finding := range findings {
		p.Await("the failure", func() bool { return !app.decrypts(ciphertext) })
		report := p.teamReport()
		text := p.sh("fails keyward doctor --all")
		p.t.Log(text)
		if got := findingsOf(report); !slices.Equal(got, []string{finding}) {
			p.t.Fatalf("the findings are %v, want %s", got, finding)
		}

		for _, step := range report.Clients.Repair {
			if step.NeedsSeal {
				p.paste(step.Command)
			} else if step.Command != "" {
				p.sh(shellCommand.FindString(text) + "\n" + step.Command)
			}
		}
	}

	p.Await("the decryption", func() bool { return app.decrypts(ciphertext) })
	if report := p.teamReport(); report.Status != diagnosis.StateWell || report.AfterRestore != nil {
		p.t.Fatalf("after the repair: %+v, %+v", report.Clients, report.AfterRestore)
	}
}

// The operator has no credentials of the team, works in another Region, and runs only printed commands.
func TestOperatorRepairsKeysOfTeam(t *testing.T) {
	onHostAndNodes(t, func(t *testing.T, p *patient) {
		ctx := t.Context()
		p.addTeam(teamAccount, teamRegion)
		admin := p.teamAdmin()
		app := admin.addUser("app")

		key, ciphertext := admin.keyFor(app)
		must.Value(admin.kms().DisableKey(ctx, &kms.DisableKeyInput{KeyId: key}))(t)
		p.walk(app, ciphertext, "calls-refused")

		must.Value(admin.kms().DisableKey(ctx, &kms.DisableKeyInput{KeyId: key}))(t)
		p.Await("the failure", func() bool { return !app.decrypts(ciphertext) })
		text := p.sh("fails keyward doctor --all")
		fix := regexp.MustCompile(`keyward doctor .*--fix`).FindString(text) + " --key " + *key // which a script must name
		p.sh(shellCommand.FindString(text) + "\necho y | " + fix)
		p.walk(app, ciphertext)

		// This key is both locked and pending deletion.
		owner := admin.addUser("owner")
		locked := admin.lockedKeyFor(owner)
		ofLocked := owner.encrypt(locked)
		must.Value(owner.kms().ScheduleKeyDeletion(ctx, &kms.ScheduleKeyDeletionInput{KeyId: locked}))(t)
		p.walk(admin.recreate(owner), ofLocked, "calls-locked-key")

		must.Value(admin.kms().ScheduleKeyDeletion(ctx, &kms.ScheduleKeyDeletionInput{KeyId: key}))(t)
		p.backUp()
		p.sh("keyward clock advance 31d")
		p.Await("the deletion", func() bool {
			_, err := admin.kms().DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: key})
			return err != nil
		})
		p.walk(app, ciphertext, "calls-deleted-key")
	})
}

func TestDoctorStaysUntilTeamDecrypts(t *testing.T) {
	onHostAndNodes(t, func(t *testing.T, p *patient) {
		p.addTeam(teamAccount, teamRegion)
		admin := p.teamAdmin()
		app, stranger := admin.addUser("app"), admin.addUser("stranger")
		goBack := p.mark()

		_, ciphertext := admin.keyFor(app)
		p.backUp()
		goBack()
		p.backUp()

		p.Await("the failure", func() bool { return !app.decrypts(ciphertext) })
		printed := p.paste(p.teamReport().Clients.Repair[0].Command)
		keywardtest.WantTexts(t, printed, app.arn())

		// Another caller's success does not end the application's problem.
		p.Await("the key", func() bool { return admin.decrypts(ciphertext) })
		p.walk(app, ciphertext, "calls-access-not-restored")

		if stranger.decrypts(ciphertext) {
			t.Fatal("a stranger decrypts")
		}
		p.survey("", 0)
	})
}

// Requests with unknown access keys leave no event, so the doctor has no failure to start from.
func TestRestoreLeavesTeamBehind(t *testing.T) {
	onHostAndNodes(t, func(t *testing.T, p *patient) {
		goBack := p.mark()
		p.addTeam(teamAccount, teamRegion)
		app := p.teamAdmin().addUser("app")
		key, ciphertext := p.teamAdmin().keyFor(app)
		p.backUp()
		goBack()

		p.sh("rm " + teamAccount + ".env")
		returnKey := `keyward admin restore-keys --missing --key ` + *key + ` "${owner[@]}"`
		p.paste("fails 1 " + returnKey)
		keywardtest.WantTexts(t, p.paste(returnKey), app.arn(), app.keyID)

		advice := p.teamReport().AfterRestore
		t.Log(p.sh("keyward doctor --all"))
		if advice == nil || !slices.Equal(advice.UnusedKeys, []string{*key}) {
			t.Fatalf("the doctor does not warn of the unused key: %+v", advice)
		}
		p.backUp()
		keywardtest.WantTexts(t, p.sh(advice.Repair[0].Command), app.arn(), app.keyID)

		admin := p.teamAdmin()
		app = admin.addUser("app")
		admin.allow(app, key)
		p.walk(app, ciphertext)
	})
}

// The key is older than the backup, so only the restore's date points to the cause.
func TestRestoreUndoesGrantAndRole(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	p := newPatient(t, false) // PostgreSQL's own restore leaves no date

	ctx := t.Context()
	p.addTeam(teamAccount, teamRegion)
	admin := p.teamAdmin()
	app := admin.addUser("app")
	key, ciphertext := admin.keyFor(admin)
	goBack := p.mark()

	grant := &kms.CreateGrantInput{KeyId: key, GranteePrincipal: new(app.arn()), Operations: []types.GrantOperation{"Decrypt"}}
	id := must.Value(admin.kms().CreateGrant(ctx, grant))(t).GrantId
	p.backUp()
	goBack()

	role := "arn:aws:iam::" + teamAccount + ":role/newer"
	_, err := sts.NewFromConfig(app.config()).AssumeRole(ctx, &sts.AssumeRoleInput{RoleArn: &role, RoleSessionName: new("job")})
	if err == nil || app.decrypts(ciphertext) {
		t.Fatal("the application has kept its access")
	}
	p.denyRoleByGuardrail(app) // the warning must not include this denial

	report := p.teamReport()
	t.Log(p.sh("keyward doctor --all"))
	want := []diagnosis.Denial{{Principal: app.arn(), Resource: *key}, {Principal: app.arn(), Resource: role}}
	if report.AfterRestore == nil || !slices.Equal(report.AfterRestore.Denials, want) {
		t.Fatalf("the warning is %+v, want %v", report.AfterRestore, want)
	}
	keywardtest.WantTexts(t, p.paste(report.AfterRestore.Repair[0].Command), *id)

	p.sh("keyward clock advance 8d")
	if app.decrypts(ciphertext) || p.teamReport().AfterRestore != nil {
		t.Error("the doctor still suspects the restore after a week")
	}
}

// denyRoleByGuardrail lets a user try to assume a role that an SCP forbids.
func (p *patient) denyRoleByGuardrail(user member) {
	p.t.Helper()

	role := "arn:aws:iam::" + teamAccount + ":role/forbidden"
	p.sh(`policy=$(aws organizations create-policy --type SERVICE_CONTROL_POLICY --name no-role \
		--description '' --query Policy.PolicySummary.Id --output text --content '{"Version": "2012-10-17",
		"Statement": [{"Effect": "Deny", "Action": "sts:AssumeRole", "Resource": "` + role + `"}]}')
		aws organizations attach-policy --policy-id "$policy" --target-id ` + teamAccount)

	input := &sts.AssumeRoleInput{RoleArn: &role, RoleSessionName: new("job")}
	if _, err := sts.NewFromConfig(user.config()).AssumeRole(p.t.Context(), input); err == nil {
		p.t.Fatal("the user has assumed a forbidden role")
	}
}
