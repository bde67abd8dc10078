//go:build long

package commands

import (
	"fmt"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	api "keyward/internal/operator"
)

// listUserActivity asks who is an administrator. Alice has PowerUserAccess, and has used her access key.
func listUserActivity(t *testing.T, i *keywardtest.Installation) {
	t.Helper()
	client := iam.NewFromConfig(i.Config())
	const all = `"Action":"iam:*","Resource":"*"`
	for _, user := range []struct{ name, allowed, boundary string }{
		{"bounded", all, "arn:aws:iam::aws:policy/ReadOnlyAccess"},
		{"helpdesk", `"Action":"iam:CreateAccessKey","Resource":"*"`, ""},
		{"office", all + `,"Condition":{"IpAddress":{"aws:SourceIp":"192.0.2.0/24"}}`, ""},
		{"rotating", `"Action":"iam:CreateAccessKey","Resource":"arn:aws:iam::*:user/${aws:username}"`, ""},
		{"untagged", all + `,"Condition":{"StringEquals":{"aws:PrincipalTag/team":"security"}}`, ""},
	} {
		in := &iam.CreateUserInput{UserName: &user.name}
		if user.boundary != "" {
			in.PermissionsBoundary = &user.boundary
		}
		if _, err := client.CreateUser(t.Context(), in); err != nil {
			t.Fatal(err)
		}
		document := `{"Version":"2012-10-17","Statement":{"Effect":"Allow",` + user.allowed + `}}`
		if _, err := client.PutUserPolicy(t.Context(), &iam.PutUserPolicyInput{UserName: &user.name, PolicyName: aws.String("iam"), PolicyDocument: &document}); err != nil {
			t.Fatal(err)
		}
	}
	var got []string
	for in := (api.ListUserActivityInput{MaxResults: aws.Int64(2)}); ; {
		var page api.ListUserActivityOutput
		if err := operatorclient.New(i.Config()).Call(t.Context(), "ListUserActivity", &in, &page); err != nil {
			t.Fatal(err)
		}
		for _, one := range page.Users {
			got = append(got, fmt.Sprintf("%s administrator=%t active=%t", *one.UserName, *one.Administrator, one.LastTime != nil))
		}
		if in.NextToken = page.NextToken; in.NextToken == nil {
			break
		}
	}
	want := []string{
		"admin administrator=true active=true", "alice administrator=false active=true", "bounded administrator=false active=false",
		"helpdesk administrator=true active=false", "office administrator=true active=false", "rotating administrator=false active=false",
		"untagged administrator=false active=false",
	}
	if !slices.Equal(got, want) {
		t.Errorf("users:\n%q\nwant\n%q", got, want)
	}

	deny := `{"Version":"2012-10-17","Statement":{"Effect":"Deny","Action":"iam:GetAccessKeyLastUsed","Resource":"arn:aws:iam::*:user/alice"}}`
	if _, err := client.PutUserPolicy(t.Context(), &iam.PutUserPolicyInput{UserName: new("admin"), PolicyName: new("deny"), PolicyDocument: &deny}); err != nil {
		t.Fatal(err)
	}
	users := ask[api.ListUserActivityOutput](t, i.Config(), "ListUserActivity").Users
	if len(users) != len(want)-1 || slices.ContainsFunc(users, func(u api.UserActivity) bool { return *u.UserName == "alice" }) {
		t.Errorf("a caller who may not see alice's activity gets %d users, want the %d others", len(users), len(want)-1)
	}
	if _, err := client.DeleteUserPolicy(t.Context(), &iam.DeleteUserPolicyInput{UserName: new("admin"), PolicyName: new("deny")}); err != nil {
		t.Fatal(err)
	}
}
