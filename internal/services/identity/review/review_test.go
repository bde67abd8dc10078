package review_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/iam"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/identitytest"
	"keyward/internal/services/identity/review"
)

const (
	own           = "arn:aws:iam::" + identitytest.Account + ":"
	administrator = "arn:aws:iam::aws:policy/AdministratorAccess"
	office        = `,"Condition":{"IpAddress":{"aws:SourceIp":"192.0.2.0/24"}}`
)

func document(statements ...string) string {
	return `{"Version":"2012-10-17","Statement":[` + strings.Join(statements, ",") + `]}`
}

// allow returns a statement. Its resource is "*", or follows the account in an ARN.
func allow(action, resource string, condition ...string) string {
	if resource != "*" {
		resource = own + resource
	}
	return `{"Effect":"Allow","Action":"` + action + `","Resource":"` + resource + `"` + strings.Join(condition, "") + `}`
}

func deny(statement string) string { return strings.Replace(statement, "Allow", "Deny", 1) }

func trust(principal string, condition ...string) string {
	return `{"Effect":"Allow","Principal":{"AWS":"` + principal + `"},"Action":"sts:AssumeRole"` + strings.Join(condition, "") + `}`
}

func only[T any](_ T, err error) error { return err }

func newReview(w *identitytest.World) *review.Review {
	w.Helper()
	r, err := review.New(w.Context(), w.Identity, &operation.Call{Scope: arn.Scope{Account: identitytest.Account}, Time: w.Now(), Event: &audit.Event{}})
	w.Must(err)
	return r
}

func TestAdministrators(t *testing.T) {
	t.Parallel()
	w := identitytest.New(t)
	admin, ctx, everything := w.IAM(w.Admin), t.Context(), allow("*", "*")
	for name, statements := range map[string][]string{
		"appoints":   {allow("iam:PutUserPolicy", "user/plain")},
		"bounded":    {everything},
		"chained":    {allow("sts:AssumeRole", "role/hop")},
		"denied":     {everything, deny(allow("iam:*", "*")), deny(allow("sts:*", "*"))},
		"edits":      {allow("iam:CreatePolicyVersion", "policy/reading")},
		"helpdesk":   {allow("iam:CreateAccessKey", "user/adm*")},
		"joins":      {allow("iam:AddUserToGroup", "*")},
		"kept-out":   {allow("sts:AssumeRole", "role/operator")},
		"member":     {allow("kms:ListKeys", "*")},
		"named":      {allow("kms:ListKeys", "*")},
		"not-action": {`{"Effect":"Allow","NotAction":"iam:*","NotResource":"` + own + `role/hop"}`},
		"office":     {everything, deny(allow("*", "*", office))},
		"plain":      {allow("iam:CreateAccessKey", "user/${aws:username}")},
		"promotes":   {allow("iam:AttachUserPolicy", "user/plain"), allow("iam:CreateAccessKey", "user/plain")},
		"read-only":  {allow("iam:AttachUserPolicy", "*", `,"Condition":{"ArnEquals":{"iam:PolicyARN":"arn:aws:iam::aws:policy/ReadOnlyAccess"}}`)},
		"retrusts":   {allow("iam:UpdateAssumeRolePolicy", "role/operator")},
	} {
		w.User(name, document(statements...))
	}
	w.Role("operator", document(trust(own+"root"), trust(own+"user/named"), deny(trust(own+"user/kept-out"))), document(everything))
	w.Role("hop", document(trust(own+"root")), document(allow("sts:AssumeRole", "*")))
	w.Must(
		only(admin.PutUserPermissionsBoundary(ctx, &iam.PutUserPermissionsBoundaryInput{
			UserName: new("bounded"), PermissionsBoundary: w.Managed("limit", document(allow("iam:PutUserPolicy", "user/bounded"))),
		})),
		only(admin.AttachUserPolicy(ctx, &iam.AttachUserPolicyInput{UserName: new("edits"), PolicyArn: w.Managed("reading", identitytest.ListKeys)})),
		only(admin.CreateGroup(ctx, &iam.CreateGroupInput{GroupName: new("security")})),
		only(admin.PutGroupPolicy(ctx, &iam.PutGroupPolicyInput{GroupName: new("security"), PolicyName: new("inline"), PolicyDocument: new(document(everything))})),
		only(admin.AddUserToGroup(ctx, &iam.AddUserToGroupInput{GroupName: new("security"), UserName: new("member")})),
	)
	steps, err := newReview(w).Administrators(ctx)
	w.Must(err)
	var got []string
	for _, s := range steps {
		got = append(got, strings.ReplaceAll(fmt.Sprintf("%s %s(%s) %s/%s %t", s.Principal, s.Way, s.Target, s.Group, s.Policy, s.Conditional), own, ""))
	}
	want := []string{
		"user/admin OwnPolicies() /" + administrator + " false",
		"user/appoints Appoint(user/plain) /inline false",
		"user/chained AssumeRole(role/hop) /inline false",
		"user/edits EditPolicy(policy/reading) /inline false",
		"user/helpdesk CreateAccessKey(user/admin) /inline false",
		"user/joins JoinGroup(group/security) /inline false",
		"user/member OwnPolicies() security/inline false",
		"user/named AssumeRole(role/operator) / false",
		"user/not-action AssumeRole(role/operator) /inline false",
		"user/office OwnPolicies() /inline true",
		"user/promotes Promote(user/plain) /inline false",
		"user/retrusts ChangeTrust(role/operator) /inline false",
		"role/hop AssumeRole(role/operator) /hop false",
		"role/operator OwnPolicies() /operator false",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// counting counts the calls of Err, which a search makes before each decision. After a limit, it is canceled.
type counting struct {
	context.Context
	calls, limit int
}

func (c *counting) Err() error {
	if c.calls++; c.calls > c.limit {
		return context.Canceled
	}
	return nil
}

// TestLargeAccount has 5,000 users with permission to replace their own access keys and assume roles. Every fifth is an administrator, and so is every
// tenth of 1,000 roles.
func TestLargeAccount(t *testing.T) {
	t.Parallel()
	w := identitytest.New(t)
	entities := &large{Reader: w.Identity, of: map[identity.Kind][]*identity.Entity{}}
	for kind, size := range map[identity.Kind]struct{ all, every int }{identity.User: {5000, 5}, identity.Role: {1000, 10}} {
		for n := range size.all {
			name := fmt.Sprint(kind, n)
			e := &identity.Entity{Account: identitytest.Account, Kind: kind, Name: name, ID: name, Path: "/", Role: identity.RoleFacts{Trust: document(trust(own + "user/user1"))}}
			e.Inline = []identity.Inline{{Name: name, Document: document(allow("iam:CreateAccessKey", "user/"+name), allow("sts:AssumeRole", "*"))}}
			if n%size.every == 0 {
				e.Attached = []string{administrator}
			}
			entities.of[kind] = append(entities.of[kind], e)
		}
	}
	r, err := review.New(t.Context(), entities, &operation.Call{Scope: arn.Scope{Account: identitytest.Account}, Event: &audit.Event{}})
	w.Must(err)
	whole := &counting{Context: t.Context(), limit: 600_000} // trying each principal on each administrator would take ten times as many
	if steps, err := r.Administrators(whole); err != nil || len(steps) != 1101 {
		t.Errorf("%d steps after %d decisions: %v", len(steps), whole.calls, err)
	}
	steps, err := r.Administrators(&counting{Context: t.Context(), limit: 8000})
	if !errors.Is(err, context.Canceled) || len(steps) == 0 || len(steps) >= 1000 {
		t.Errorf("a canceled search returns %d steps and %v, want those found so far and the cause", len(steps), err)
	}
}

// large has entities that would take seconds to store.
type large struct {
	identity.Reader
	of map[identity.Kind][]*identity.Entity
}

func (l *large) Entities(_ context.Context, _ string, kind identity.Kind) ([]*identity.Entity, error) {
	return l.of[kind], nil
}

func TestTrusted(t *testing.T) {
	t.Parallel()
	w := identitytest.New(t)
	for _, name := range []string{"carol", "oscar", "old", "gone"} {
		w.Must(only(w.IAM(w.Admin).CreateUser(t.Context(), &iam.CreateUserInput{UserName: &name})))
	}
	carol, oscar, root := own+"user/carol", own+"user/oscar", own+"root"
	roles := map[string]struct {
		statements []string
		want       string
	}{
		"denied":       {[]string{trust(carol), trust(oscar), deny(trust(oscar))}, "user/carol; user/oscar denied"},
		"except":       {[]string{trust(identitytest.Account), deny(trust(oscar))}, "root; user/oscar denied"},
		"account":      {[]string{trust(carol), deny(trust(root))}, "root denied"},
		"other-action": {[]string{strings.Replace(trust(carol), "AssumeRole", "TagSession", 1), trust(oscar)}, "user/oscar"},
		"other-deny":   {[]string{trust(carol), strings.Replace(deny(trust(carol)), "AssumeRole", "TagSession", 1)}, "user/carol"},
		"office":       {[]string{trust(carol), deny(trust("*", office))}, "user/carol conditional"},
		"some":         {[]string{trust(root, `,"Condition":{"ArnLike":{"aws:PrincipalArn":"`+own+`role/ci-*"}}`)}, "root conditional"},
		"only-carol":   {[]string{trust(carol), trust(oscar), deny(trust("*", `,"Condition":{"ArnNotEquals":{"aws:PrincipalArn":"`+carol+`"}}`))}, "user/carol"},
		"same-team":    {[]string{trust(root, `,"Condition":{"StringEquals":{"aws:ResourceTag/team":"${aws:PrincipalTag/team}"}}`)}, "root conditional"},
		"same-account": {[]string{trust("*", `,"Condition":{"StringEquals":{"aws:ResourceAccount":"${aws:PrincipalAccount}"}}`)}, "* conditional"},
		"everyone":     {[]string{trust("*")}, "*"},
		"changed":      {[]string{trust(own + "user/old"), trust(own + "user/gone")}, "user/new"},
	}
	for name, role := range roles {
		w.Role(name, document(role.statements...), identitytest.ListKeys)
	}
	w.Must(
		only(w.IAM(w.Admin).UpdateUser(t.Context(), &iam.UpdateUserInput{UserName: new("old"), NewUserName: new("new")})),
		only(w.IAM(w.Admin).DeleteUser(t.Context(), &iam.DeleteUserInput{UserName: new("gone")})),
	)
	r := newReview(w)
	if len(r.Roles()) != len(roles) {
		t.Fatalf("%d roles, want %d", len(r.Roles()), len(roles))
	}
	for _, role := range r.Roles() {
		all, err := r.Trusted(t.Context(), role)
		w.Must(err)
		var got []string
		for _, one := range all {
			got = append(got, strings.TrimPrefix(one.Principal, own)+map[bool]string{true: " denied"}[one.Denied]+map[bool]string{true: " conditional"}[one.Conditional])
		}
		if got, want := strings.Join(got, "; "), roles[role.Name].want; got != want {
			t.Errorf("%s trusts %q, want %q", role.Name, got, want)
		}
	}
}

func (*large) Guardrails(context.Context) (*policy.Guardrails, error) { return nil, nil }
