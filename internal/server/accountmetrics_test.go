package server

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/operatorclient"
	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/operator"
)

func TestMetricsCountEachAccount(t *testing.T) {
	const team = "444455556666"

	i := must.Value(open(t.Context(), testConfig(t)))(t)
	defer func() { must.Do(t, i.close()) }()
	must.Do(t, i.listen(t.Context()))

	config := func(id, secret string) aws.Config {
		return aws.Config{
			BaseEndpoint: &i.endpoint.URL,
			Region:       installation.DefaultRegion,
			Credentials:  credentials.NewStaticCredentialsProvider(id, secret, ""),
		}
	}
	metric := func(name string) int {
		response := httptest.NewRecorder()
		i.metrics.Handler().ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))

		series := regexp.MustCompile(`(?m)^keyward_account_` + name + `_total{account="` + team + `"} (\d+)$`)
		match := series.FindStringSubmatch(response.Body.String())
		if match == nil {
			return 0
		}
		return must.Value(strconv.Atoi(match[1]))(t)
	}

	var created operator.CreateAccountOutput
	admin := operatorclient.New(config(i.accessKeyID, string(i.secretKey.Expose())))
	must.Do(t, admin.Call(t.Context(), "CreateAccount", &operator.CreateAccountInput{AccountId: new(team)}, &created))
	key := created.AccessKey

	if _, err := kms.NewFromConfig(config(*key.AccessKeyId, "wrong")).ListKeys(t.Context(), nil); err == nil {
		t.Fatal("a wrong secret was accepted")
	}

	api := kms.NewFromConfig(config(*key.AccessKeyId, *key.SecretAccessKey))
	must.Value(api.ListKeys(t.Context(), nil))(t)
	wait.For(t, "the read to be counted", func() bool { return metric("requests") >= 1 })
	read := metric("audit_bytes")

	must.Value(api.CreateKey(t.Context(), nil))(t)
	wait.For(t, "the change to be counted", func() bool { return metric("requests") >= 2 })
	change := metric("audit_bytes") - read

	if requests := metric("requests"); requests != 2 || read < 500 || change < 500 {
		t.Errorf("%d requests, with events of %d and %d bytes", requests, read, change)
	}
}
