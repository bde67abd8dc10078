package server

import (
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"

	"keyward/internal/api/operatorclient"
	"keyward/internal/api/policy"
	"keyward/internal/api/traffic"
	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/operator"
)

func TestOverloadReportHidesOtherAccounts(t *testing.T) {
	const tenantAccount = "444455556666"

	i := must.Value(open(t.Context(), testConfig(t)))(t)
	defer func() { must.Do(t, i.close()) }()
	must.Do(t, i.listen(t.Context()))

	connect := func(id, secret string) *operatorclient.Client {
		return operatorclient.New(aws.Config{
			BaseEndpoint: &i.endpoint.URL,
			Region:       installation.DefaultRegion,
			Credentials:  credentials.NewStaticCredentialsProvider(id, secret, ""),
		})
	}
	visibleAccounts := func(client *operatorclient.Client) map[string]bool {
		var out operator.GetOverloadOutput
		must.Do(t, client.Call(t.Context(), "GetOverload", &operator.GetOverloadInput{}, &out))

		accounts := map[string]bool{}
		for _, overload := range out.Overloads {
			if busiest := overload.BusiestAccount; busiest != nil {
				accounts[busiest.Account] = true
				accounts["busiest "+busiest.Account] = true
			}
			for _, caller := range overload.Callers {
				accounts[caller.Account] = true
			}
		}
		return accounts
	}

	admin := connect(i.accessKeyID, string(i.secretKey.Expose()))
	var created operator.CreateAccountOutput
	in := operator.CreateAccountInput{AccountId: new(tenantAccount)}
	must.Do(t, admin.Call(t.Context(), "CreateAccount", &in, &created))
	tenant := connect(*created.AccessKey.AccessKeyId, *created.AccessKey.SecretAccessKey)

	if got := visibleAccounts(admin); len(got) > 0 {
		t.Fatalf("an idle server reports an overload by %v", got)
	}

	batch := &policy.Caller{Account: "777788889999", ARN: "arn:aws:iam::777788889999:user/batch"}
	wait.For(t, "the overload to be reported", func() bool {
		for n := range 100 {
			i.traffic.Add(time.Now().Add(-time.Duration(n%5)*time.Second), traffic.Call{Caller: batch, Throttled: true})
		}

		own := visibleAccounts(tenant)
		if own[batch.Account] || own[installation.DefaultAccount] {
			t.Fatalf("the tenant sees callers in %v", own)
		}
		return own[tenantAccount] && visibleAccounts(admin)["busiest "+batch.Account]
	})

	wait.For(t, "the report to be withdrawn", func() bool { return len(visibleAccounts(admin)) == 0 })
}
