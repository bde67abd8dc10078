package seed

import (
	"cmp"
	"context"
	"encoding/json"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/operator"
	"keyward/internal/services/identity"
)

// policyName is the name of the inline policy that a file gives a user or role.
const policyName = "seed"

// policyARN returns the ARN of a managed policy that a file names.
func policyARN(name string) string {
	if strings.HasPrefix(name, "arn:") {
		return name
	}
	return cmp.Or(identity.AWSPolicyARN(name), "arn:aws:iam::aws:policy/"+name)
}

// administrator is the user who applies seed files at the start.
const administrator = "admin"

// checkAdministrator notes policies that would keep the next start from applying a file.
func (s *Seeder) checkAdministrator(u *User) {
	if u.Name != administrator && !strings.HasSuffix(aws.ToString(s.caller.Arn), ":user/"+u.Name) {
		return
	}
	if u.has("policies") && !slices.ContainsFunc(u.Policies, func(name string) bool { return policyARN(name) == policyARN("AdministratorAccess") }) {
		s.note(u.line("policies"), "policies: %s applies seed files; add AdministratorAccess, or remove policies", u.Name)
	}
	if u.Policy != "" {
		s.note(u.line("policy"), "policy: %s applies seed files, which need all permissions; remove policy", u.Name)
	}
}

// checkManaged notes managed policies that do not exist.
func (s *Seeder) checkManaged(ctx context.Context, line int, names []string) error {
	for _, name := range names {
		_, err := s.iam.GetPolicy(ctx, &iam.GetPolicyInput{PolicyArn: aws.String(policyARN(name))})
		if isCode(err, "NoSuchEntity") {
			s.note(line, "policies: there is no policy %s; write the name of an existing policy, or put its statements into policy:", name)
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (s *Seeder) checkUser(ctx context.Context, u *User) error {
	s.checkAdministrator(u)
	if err := s.checkManaged(ctx, u.line("policies"), u.Policies); err != nil || u.AccessKey.ID == "" {
		return err
	}
	switch owner, wrongSecret, err := s.compareAccessKey(ctx, u.AccessKey); {
	case err != nil:
		return err
	case wrongSecret:
		s.note(u.AccessKey.line("secret"), "secret: access key %s exists with a different secret, which cannot change; "+
			"write the existing secret or another id", u.AccessKey.ID)
	case owner == "": // it does not exist or is inactive
		there, err := s.hasAccessKey(ctx, u)
		if err != nil && !isCode(err, "NoSuchEntity") {
			return err
		}
		if !there {
			s.checkNewSecret(u.AccessKey.line("secret"), "secret")
		}
	case !strings.HasSuffix(owner, "/"+u.Name):
		s.note(u.AccessKey.line("id"), "id: access key %s belongs to %s; write another id", u.AccessKey.ID, owner)
	}
	return nil
}

// compareAccessKey returns the ARN of an active key's owner, or reports that the key has another secret.
func (s *Seeder) compareAccessKey(ctx context.Context, k AccessKey) (owner string, wrongSecret bool, err error) {
	var out operator.CheckAccessKeyOutput
	err = s.operator("").Call(ctx, "CheckAccessKey", &operator.CheckAccessKeyInput{AccessKeyId: &k.ID, Proof: identity.Proof(k.ID, k.Secret)}, &out)
	if !isCode(err, "AccessDeniedException") {
		return aws.ToString(out.OwnerArn), out.OwnerArn != nil && !aws.ToBool(out.Matches), err
	}
	// The caller's policy may lack the operation. A request signed with the key needs no permission, but it counts
	// as a use of the key, or makes the installation warn of a wrong key.
	c := s.config
	c.Credentials = credentials.NewStaticCredentialsProvider(k.ID, string(k.Secret.Expose()), "")
	switch caller, err := sts.NewFromConfig(c).GetCallerIdentity(ctx, &sts.GetCallerIdentityInput{}); {
	case isCode(err, "InvalidClientTokenId"):
		return "", false, nil
	case isCode(err, "SignatureDoesNotMatch"):
		return "", true, nil
	case err != nil:
		return "", false, err
	default:
		return aws.ToString(caller.Arn), false, nil
	}
}

func (s *Seeder) applyUser(ctx context.Context, u *User) error {
	_, err := s.iam.GetUser(ctx, &iam.GetUserInput{UserName: &u.Name})
	if isCode(err, "NoSuchEntity") {
		_, err = s.iam.CreateUser(ctx, &iam.CreateUserInput{UserName: &u.Name})
	}
	if err != nil && !isCode(err, "EntityAlreadyExists") { // as in created
		return err
	}
	if u.has("policies") {
		if err := s.applyManaged(ctx, u); err != nil {
			return err
		}
	}
	if u.Policy != "" {
		if err := s.applyInline(ctx, u); err != nil {
			return err
		}
	}
	return s.applyAccessKey(ctx, u)
}

// applyManaged attaches the managed policies in the file and detaches all others.
func (s *Seeder) applyManaged(ctx context.Context, u *User) error {
	attached, err := s.iam.ListAttachedUserPolicies(ctx, &iam.ListAttachedUserPoliciesInput{UserName: &u.Name}) // the quota is less than a page
	if err != nil {
		return err
	}
	missing, surplus := compareManaged(u.Policies, attached.AttachedPolicies)
	for _, policy := range missing {
		if _, err := s.iam.AttachUserPolicy(ctx, &iam.AttachUserPolicyInput{UserName: &u.Name, PolicyArn: &policy}); err != nil {
			return err
		}
	}
	for _, policy := range surplus {
		if _, err := s.iam.DetachUserPolicy(ctx, &iam.DetachUserPolicyInput{UserName: &u.Name, PolicyArn: &policy}); err != nil && !isCode(err, "NoSuchEntity") {
			return err
		}
	}
	return nil
}

// compareManaged returns the ARNs of the policies to attach and to detach.
func compareManaged(names []string, attached []types.AttachedPolicy) (missing, surplus []string) {
	var want, have []string
	for _, name := range names {
		want = append(want, policyARN(name))
	}
	for _, p := range attached {
		have = append(have, aws.ToString(p.PolicyArn))
	}
	return without(want, have), without(have, want)
}

func (s *Seeder) applyInline(ctx context.Context, u *User) error {
	old, err := s.iam.GetUserPolicy(ctx, &iam.GetUserPolicyInput{UserName: &u.Name, PolicyName: aws.String(policyName)})
	if err != nil && !isCode(err, "NoSuchEntity") {
		return err
	}
	if err == nil && u.Policy.equalsEscaped(old.PolicyDocument) {
		return nil
	}
	_, err = s.iam.PutUserPolicy(ctx, &iam.PutUserPolicyInput{
		UserName: &u.Name, PolicyName: aws.String(policyName), PolicyDocument: aws.String(string(u.Policy)),
	})
	return err
}

// applyAccessKey creates the access key unless the user has it. An inactive one stays inactive.
func (s *Seeder) applyAccessKey(ctx context.Context, u *User) error {
	if u.AccessKey.ID == "" {
		return nil
	}
	if there, err := s.hasAccessKey(ctx, u); err != nil || there {
		return err
	}
	failed := s.operator("").Call(ctx, "CreateAccessKey", &operator.CreateAccessKeyInput{
		UserName: &u.Name, AccessKeyId: &u.AccessKey.ID, SecretAccessKey: aws.String(string(u.AccessKey.Secret.Expose())),
	}, nil)
	if isCode(failed, "EntityAlreadyExists") { // as in created, or another user has it
		if there, err := s.hasAccessKey(ctx, u); err != nil || there {
			return err
		}
	}
	return failed
}

func (s *Seeder) hasAccessKey(ctx context.Context, u *User) (bool, error) {
	keys, err := s.iam.ListAccessKeys(ctx, &iam.ListAccessKeysInput{UserName: &u.Name}) // a user has at most two
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(keys.AccessKeyMetadata, func(k types.AccessKeyMetadata) bool {
		return aws.ToString(k.AccessKeyId) == u.AccessKey.ID
	}), nil
}

// without returns the elements of all that are not in some.
func without(all, some []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(one string) bool { return slices.Contains(some, one) })
}

// equalsEscaped reports whether d is the same policy as one in an answer of IAM, which is URL-encoded.
func (d Document) equalsEscaped(answer *string) bool {
	text, err := url.QueryUnescape(aws.ToString(answer))
	return err == nil && sameJSON(text, string(d))
}

// sameJSON reports whether two texts are the same JSON apart from spaces and the order of names.
func sameJSON(a, b string) bool {
	var left, right any
	return json.Unmarshal([]byte(a), &left) == nil && json.Unmarshal([]byte(b), &right) == nil && reflect.DeepEqual(left, right)
}
