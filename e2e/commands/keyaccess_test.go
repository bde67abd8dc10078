//go:build long

package commands

import (
	"fmt"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	api "keyward/internal/operator"
)

// listKeyAccess asks who may use a key that other accounts may use, too. Alice has a managed policy.
func listKeyAccess(t *testing.T, i *keywardtest.Installation) {
	t.Helper()
	made, err := kms.NewFromConfig(i.Config()).CreateKey(t.Context(), &kms.CreateKeyInput{Policy: aws.String(`{"Version":"2012-10-17","Statement":[
		{"Effect":"Allow","Principal":{"AWS":"111122223333"},"Action":"kms:*","Resource":"*"},
		{"Effect":"Allow","Principal":{"AWS":"444455556666"},"Action":"kms:DescribeKey","Resource":"*"},
		{"Effect":"Allow","Principal":"*","Action":"kms:Encrypt","Resource":"*","Condition":{"StringEquals":{"aws:PrincipalOrgID":"o-other"}}},
		{"Effect":"Allow","Principal":"*","Action":"kms:Decrypt","Resource":"*","Condition":{"IpAddress":{"aws:SourceIp":"192.0.2.0/24"}}}]}`)})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for token := (*string)(nil); ; {
		var page api.ListKeyAccessOutput
		in := api.ListKeyAccessInput{KeyId: made.KeyMetadata.KeyId, MaxResults: aws.Int64(1), NextToken: token}
		if err := operatorclient.New(i.Config()).Call(t.Context(), "ListKeyAccess", &in, &page); err != nil {
			t.Fatal(err)
		}
		for _, one := range page.Principals {
			if len(one.Actions) > 1 {
				one.Actions = []string{"many"}
			}
			got = append(got, *one.PrincipalArn+" "+one.Actions[0]+" "+*one.By)
		}
		if token = page.NextToken; token == nil {
			break
		}
	}
	want := []string{
		`* kms:Decrypt resource policy "default", statement 4`,
		`arn:aws:iam::111122223333:root many resource policy "default", statement 1`,
		`arn:aws:iam::111122223333:user/admin many identity policy "arn:aws:iam::aws:policy/AdministratorAccess", statement 1`,
		`arn:aws:iam::111122223333:user/alice many identity policy "arn:aws:iam::aws:policy/PowerUserAccess", statement 1`,
		`arn:aws:iam::444455556666:root kms:Decrypt resource policy "default", statement 4`,
		`arn:aws:iam::444455556666:root kms:DescribeKey resource policy "default", statement 2`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("who may use the key:\n%q\nwant\n%q", got, want)
	}
}

// listAccessOfOthers checks that the list has only what the key's policy says about principals of another account, and that it marks what a
// Deny limits.
func listAccessOfOthers(t *testing.T, i *keywardtest.Installation, stranger aws.Config) {
	t.Helper()
	theirs := iam.NewFromConfig(stranger)
	for _, name := range []string{"allowed", "idle"} {
		if _, err := theirs.CreateUser(t.Context(), &iam.CreateUserInput{UserName: &name}); err != nil {
			t.Fatal(err)
		}
	}
	document := `{"Version":"2012-10-17","Statement":{"Sid":"Merger","Effect":"Allow","Action":"kms:Decrypt","Resource":"*"}}`
	if _, err := theirs.PutUserPolicy(t.Context(), &iam.PutUserPolicyInput{UserName: new("allowed"), PolicyName: new("secret"), PolicyDocument: &document}); err != nil {
		t.Fatal(err)
	}
	const allowed, idle, root = "arn:aws:iam::444455556666:user/allowed", "arn:aws:iam::444455556666:user/idle", "arn:aws:iam::444455556666:root"
	const federated = "arn:aws:sts::111122223333:federated-user/guest"
	made, err := kms.NewFromConfig(i.Config()).CreateKey(t.Context(), &kms.CreateKeyInput{Policy: aws.String(`{"Version":"2012-10-17","Statement":[
		{"Effect":"Allow","Principal":{"AWS":"111122223333"},"Action":"kms:*","Resource":"*"},
		{"Effect":"Allow","Principal":{"AWS":["` + allowed + `","` + idle + `"]},"Action":"kms:Decrypt","Resource":"*"},
		{"Effect":"Allow","Principal":{"AWS":"` + federated + `"},"Action":"kms:Encrypt","Resource":"*"},
		{"Effect":"Allow","Principal":"*","Action":"kms:DescribeKey","Resource":"*","Condition":{"StringEquals":{"kms:CallerAccount":"444455556666"}}},
		{"Effect":"Deny","Principal":"*","Action":"kms:Encrypt","Resource":"*","Condition":{"IpAddress":{"aws:SourceIp":"192.0.2.0/24"}}},
		{"Effect":"Allow","Principal":{"AWS":"` + idle + `"},"Action":"kms:GenerateDataKey","Resource":"*",
			"Condition":{"StringEquals":{"aws:PrincipalTag/team":"shop"}}}]}`)})
	if err != nil {
		t.Fatal(err)
	}
	var page api.ListKeyAccessOutput
	in := api.ListKeyAccessInput{KeyId: made.KeyMetadata.KeyId, PrincipalArns: []string{allowed, idle, root, federated}}
	if err := operatorclient.New(i.Config()).Call(t.Context(), "ListKeyAccess", &in, &page); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, one := range page.Principals {
		got = append(got, fmt.Sprintf("%s %s %s%s %t", *one.PrincipalArn, one.Actions, *one.By, aws.ToString(one.PolicyName), *one.Conditional))
	}
	want := []string{
		root + ` [kms:DescribeKey] resource policy "default", statement 4 false`,
		allowed + ` [kms:Decrypt] resource policy "default", statement 2 false`,
		allowed + ` [kms:DescribeKey] resource policy "default", statement 4 false`,
		idle + ` [kms:Decrypt] resource policy "default", statement 2 false`,
		idle + ` [kms:DescribeKey] resource policy "default", statement 4 false`,
		idle + ` [kms:GenerateDataKey] resource policy "default", statement 6 true`,
		federated + ` [kms:Encrypt] resource policy "default", statement 3 true`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("who may use the key:\n%q\nwant\n%q", got, want)
	}
}
