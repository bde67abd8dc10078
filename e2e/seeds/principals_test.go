//go:build long

package seeds

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/operator"
)

func TestSeededRoles(t *testing.T) {
	const prefix = "arn:aws:iam::111122223333:role/"
	file := keywardtest.Blocks(t, "../../docs/testing/seed-files.md", "roles", "yaml")[0].Text + `
keys: [{id: ` + app + `, policy: {Statement: {Effect: Allow, Principal: {AWS: ["111122223333", "` + prefix + `worker"]}, Action: "kms:*", Resource: "*"}}}]`
	i, ctx := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--seed", write(t, file)}}), t.Context()
	as := func(chain ...string) *kms.Client {
		c := i.Config()
		for _, role := range chain {
			c.Credentials = stscreds.NewAssumeRoleProvider(sts.NewFromConfig(c), prefix+role)
		}
		return kms.NewFromConfig(c)
	}
	random, key := &kms.GenerateRandomInput{NumberOfBytes: aws.Int32(1)}, &kms.DescribeKeyInput{KeyId: aws.String(app)}
	try(as("deployer").ListKeys(ctx, nil)).orFail(t)
	try(as("deployer", "worker").GenerateRandom(ctx, random)).orFail(t)
	try(as("worker").DescribeKey(ctx, key)).wantError(t, "sts:AssumeRole")

	for by, want := range map[string]string{
		"AWS: " + prefix + "nobody":                                     ":3: trust: the principal",
		"Federated: arn:aws:iam::111122223333:oidc-provider/id.example": ":3: trust: the provider",
	} {
		if out, err := adminSeed(t, i, replaced(t, file, "AWS: "+prefix+"deployer", by)); err == nil || !strings.Contains(out, want) {
			t.Errorf("%s: %v\n%s", by, err, out)
		}
	}
	try(adminSeed(t, i, file)).orFail(t)
	recorded := allEvents(t, i)
	for _, name := range []string{"UpdateAssumeRolePolicy", "PutRolePolicy", "AttachRolePolicy"} {
		if n := strings.Count(recorded, `"eventName":"`+name); n != 1 {
			t.Errorf("after applying the file twice, %s has %d events", name, n)
		}
	}

	try(adminSeed(t, i, strings.NewReplacer("role/deployer", "user/admin", "[ReadOnlyAccess]", "[]", "GenerateRandom", "ListKeys").Replace(file))).orFail(t)
	try(as("worker").DescribeKey(ctx, key)).orFail(t)
	try(as("worker").GenerateRandom(ctx, random)).wantError(t, "kms:GenerateRandom")
	try(as("deployer").ListKeys(ctx, nil)).wantError(t, "kms:ListKeys")
}

// Checking a file neither uses its access keys nor causes advice for clients, whether the file is right or wrong.
func TestNoWarningsOfOwnCalls(t *testing.T) {
	const id = "AKIAEXAMPLEAPP000001"
	file, ctx := withoutHSMs(t), t.Context()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev", "--seed", write(t, file)}})
	i.Stop()
	i = keywardtest.Start(t, keywardtest.Options{Data: i.Data}) // which accepts no new access key
	try(adminSeed(t, i, file)).orFail(t)
	for old, by := range map[string]string{"everybody-knows": "nobody-knows", "name: app": "name: other", "APP000001": "APP000002", "arn:aws:": "arn:aws-cn:"} {
		try(adminSeed(t, i, replaced(t, file, old, by))).wantError(t, "exit status")
	}
	users := iam.NewFromConfig(i.Config())
	if use := try(users.GetAccessKeyLastUsed(ctx, &iam.GetAccessKeyLastUsedInput{AccessKeyId: aws.String(id)})).orFail(t); use.AccessKeyLastUsed.LastUsedDate != nil {
		t.Error("the access key counts as used")
	}
	c := i.Config()
	c.Credentials = credentials.NewStaticCredentialsProvider(id, "everybody-knows-this-secret", "")
	err := operatorclient.New(c).Call(ctx, "CheckAccessKey", &operator.CheckAccessKeyInput{AccessKeyId: aws.String(id), Proof: make([]byte, 32)}, nil)
	try("", err).wantError(t, "not authorized")

	try(users.UpdateAccessKey(ctx, &iam.UpdateAccessKeyInput{UserName: aws.String("app"), AccessKeyId: aws.String(id), Status: "Inactive"})).orFail(t)
	try(adminSeed(t, i, file)).orFail(t)
	if strings.Contains(i.Log(), "sourceIP") || strings.Contains(i.Log(), "call failed") {
		t.Errorf("the log warns of a call:\n%s", i.Log())
	}
	try(kms.NewFromConfig(c).ListKeys(ctx, nil)).wantError(t, "UnrecognizedClientException")
	i.Await("the warning of a client's inactive key", func() bool { return strings.Contains(i.Log(), "unknown or inactive") })
}

// Policies that were written for version 0.4.0 do not allow CheckAccessKey.
func TestSeedingWithoutCheckAccessKey(t *testing.T) {
	const job = `users:
  - name: job
    accessKey: {id: job, secret: job}
    policy: {Statement: {Effect: Allow, Action: ["iam:*", "kms:*", "keyward:GetClock", "keyward:CreateAccessKey"], Resource: "*"}}`
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev", "--seed", write(t, job)}})
	for _, step := range []struct{ user, secret, mistake string }{
		{"app", "one", ""}, // creates the key
		{"app", "one", ""},
		{"app", "two", "exists with a different secret"},
		{"other", "one", "belongs to"},
	} {
		command := exec.Command(i.Binary, "admin", "seed", write(t, "users: [{name: "+step.user+", accessKey: {id: app, secret: "+step.secret+"}}]"))
		command.Env = append(i.Env(), "AWS_ACCESS_KEY_ID=job", "AWS_SECRET_ACCESS_KEY=job")
		if out, err := command.CombinedOutput(); (err == nil) != (step.mistake == "") || !strings.Contains(string(out), step.mistake) {
			t.Errorf("%v: %v\n%s", step, err, out)
		}
	}
}
