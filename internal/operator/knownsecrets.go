package operator

import (
	"context"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awskms "github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/base/secret"
	"keyward/internal/services/identity/iam"
	"keyward/internal/services/kms/life"
)

// admitSecret returns an exception unless the installation accepts secrets that people know.
func admitSecret(secrets KnownSecrets) error {
	if secrets.Accepted() {
		return nil
	}
	return fault.New("UnsupportedOperationException",
		"Predefined key material and access keys are accepted only while keyward runs with --dev.")
}

func (s *KeyService) createKey(ctx context.Context, c *operation.Call, in *CreateKeyInput) (*awskms.CreateKeyOutput, error) {
	material := secret.New(in.KeyMaterial)
	defer material.Wipe()
	if !material.Empty() {
		c.Event.Request.Add("knownMaterial", true)
		if err := admitSecret(s.Secrets); err != nil {
			return nil, err
		}
	}
	return s.Keys.Life.CreateGiven(ctx, c, &awskms.CreateKeyInput{
		KeySpec: types.KeySpec(aws.ToString(in.KeySpec)), KeyUsage: types.KeyUsageType(aws.ToString(in.KeyUsage)),
		Origin: types.OriginType(aws.ToString(in.Origin)), CustomKeyStoreId: in.CustomKeyStoreId,
	}, life.Given{ID: *in.KeyId, Material: material})
}

func (s *KeyService) checkKeyMaterial(ctx context.Context, c *operation.Call, in *CheckKeyMaterialInput) (*CheckKeyMaterialOutput, error) {
	material := secret.New(in.KeyMaterial)
	defer material.Wipe()
	matches, err := s.Keys.Life.HasMaterial(ctx, c, *in.KeyId, material)
	return &CheckKeyMaterialOutput{&matches}, err
}

func (s *PeopleService) checkAccessKey(ctx context.Context, _ *operation.Call, in *CheckAccessKeyInput) (*CheckAccessKeyOutput, error) {
	owner, matches, err := s.Identity.CheckProof(ctx, *in.AccessKeyId, in.Proof)
	return &CheckAccessKeyOutput{operation.Optional(owner), &matches}, err
}

func (s *PeopleService) createAccessKey(ctx context.Context, c *operation.Call, in *CreateAccessKeyInput) (*operation.Void, error) {
	if err := admitSecret(s.Secrets); err != nil {
		return nil, err
	}
	return nil, iam.CreateGivenAccessKey(ctx, s.Identity, c, in.UserName, *in.AccessKeyId, secret.FromString(*in.SecretAccessKey))
}

// SecretsWarning is the warning of an installation that got a secret from a file or a tag, whether or not it still has it.
func SecretsWarning(since time.Time) string {
	return "This installation loaded key material or access keys from a file or a tag on " + since.UTC().Format(time.DateOnly) +
		". Anyone who knows them can decrypt data or sign requests, so use the installation for tests only."
}

func (s *DoctorService) listWarnings(ctx context.Context, c *operation.Call, in *ListWarningsInput) (*ListWarningsOutput, error) {
	checks, err := s.lastChecks(ctx, c)
	if err != nil {
		return nil, err
	}
	if in.OmitChecks != nil && *in.OmitChecks {
		checks = nil
	}

	warnings, err := s.warnings(ctx, c, checkWarnings(checks))
	if err != nil {
		return nil, err
	}
	return &ListWarningsOutput{warnings}, nil
}

// warnings returns the dangers of the installation. One with secrets that people know is for tests, and needs no backup. Users of other accounts
// cannot make one.
func (s *DoctorService) warnings(ctx context.Context, c *operation.Call, failingChecks []string) ([]string, error) {
	since, err := s.Secrets.Since(ctx)
	if err != nil {
		return nil, err
	}
	all := []string{}
	if !since.IsZero() && !s.Temporary {
		all = append(all, SecretsWarning(since))
	}
	silent, err := s.silentWarnings(ctx, c)
	if all = append(all, silent...); err != nil {
		return nil, err
	}
	roles, err := s.groups.People.openRoleWarnings(ctx, c)
	if all = append(all, roles...); err != nil || !s.inFirstAccount(c) {
		return all, err
	}
	all = append(append(all, s.groups.People.signInWarnings(ctx)...), s.ProxyWarnings()...)
	all = append(all, failingChecks...)
	clock, _, err := s.groups.Installation.heldBack(ctx, c)
	if clock != "" {
		all = append(all, clock)
	}
	if err != nil || !since.IsZero() {
		return all, err
	}
	// Seals that cannot be read must not keep the doctor from examining key stores.
	if risk, err := s.HardwareRisk(ctx); err != nil {
		all = append(all, "The seals cannot be read, so the next startup may fail. To see the cause, run: keyward admin seal list")
	} else if risk != "" {
		all = append(all, "This installation has no recovery passphrase: "+risk+". Add a passphrase: keyward admin seal add --new-seal-passphrase-file FILE --seal URI")
	}
	backup, err := s.groups.Installation.backupWarning(ctx)
	if err != nil {
		return nil, err
	}
	disks, err := s.diskWarnings(ctx)
	if all = append(all, disks...); backup != "" {
		all = append(all, backup)
	}
	return all, err
}
