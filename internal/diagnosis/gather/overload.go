package gather

import (
	"context"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"

	"keyward/internal/api/traffic"
	"keyward/internal/diagnosis"
)

// Facts reads the facts. It returns an error if it cannot find the subject. Facts.Overloads is set even then.
func Facts(ctx context.Context, c Config, about Subject) (diagnosis.Facts, error) {
	if c.AWS.BaseEndpoint == nil {
		return readFacts(ctx, c, about)
	}
	if c.AWS.HTTPClient == nil {
		c.AWS.HTTPClient = awshttp.NewBuildableClient()
	}

	type output struct{ Overloads []traffic.Overload }
	overloads := callKeyward[output](ctx, &gatherer{Config: c}, "GetOverload", &struct{}{}).Value.Overloads

	budget := &lookupBudget{client: c.AWS.HTTPClient, remaining: lookupTime}
	c.AWS.HTTPClient = budget
	if len(overloads) > 0 {
		budget.remaining = overloadedLookupTime
		c.AWS.Retryer = newOverloadRetryer
		c.overloaded = true
	}

	facts, err := readFacts(ctx, c, about)
	facts.Overloads = overloads
	if budget.exceeded.Load() {
		facts.Skipped = append(facts.Skipped,
			diagnosis.Skipped(diagnosis.LinkCalls, "recent failed requests and configuration changes", slowLookups))
	}
	return facts, err
}

// newOverloadRetryer retries sooner and more often than the SDK's default. The doctor's few requests
// add little to an overload.
func newOverloadRetryer() aws.Retryer {
	return retry.NewStandard(func(o *retry.StandardOptions) {
		o.MaxAttempts = 8
		o.MaxBackoff = 200 * time.Millisecond
		o.RateLimiter = ratelimit.None
	})
}

// inconclusiveProbe replaces the timeout of a test request during an overload. As a failure, it would
// suggest reconnecting a key store that is only busy.
func inconclusiveProbe(source string) diagnosis.Fact[*diagnosis.Failure] {
	return diagnosis.Fact[*diagnosis.Failure]{Missing: &diagnosis.Missing{
		Why:       source + " timed out while the server was overloaded",
		Remedy:    ThrottledRemedy,
		Throttled: true,
	}}
}
