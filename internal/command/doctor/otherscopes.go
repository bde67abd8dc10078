package doctor

import (
	"cmp"
	"context"

	"golang.org/x/sync/errgroup"

	"keyward/internal/base/arn"
	"keyward/internal/command/target"
	"keyward/internal/diagnosis"
	"keyward/internal/operator"
)

// searchOtherScopes starts to read the states of other accounts and Regions, beside the diagnosis. The
// returned function waits for the result, and adds it to a report.
func (c *Command) searchOtherScopes(ctx context.Context, env target.Env) func(*diagnosis.Report) {
	if c.Key != "" || c.KeyStore != "" || c.own.BaseEndpoint == nil {
		return func(*diagnosis.Report) {}
	}

	var listed operator.ListScopesOutput
	done := make(chan error, 1)
	go func() {
		var err error
		listed, err = c.listScopes(ctx, operator.ListScopesInput{})
		done <- err
	}()

	return func(r *diagnosis.Report) {
		for _, omission := range omissions(<-done, &listed) {
			r.Unchecked = append(r.Unchecked, diagnosis.Unknown{Link: diagnosis.CheckScopes, Why: omission, Optional: true})
		}

		examined := cmp.Or(r.Account, c.Account, listed.Account)
		for _, s := range listed.Scopes {
			if s.Account != examined || s.Region != r.Region {
				r.OtherScopes = append(r.OtherScopes, summarize(s))
			} else if s.AccountIsClosed {
				r.Installation = append(r.Installation, diagnosis.ClosedAccountCheck(s.Account))
			}
		}

		if c.Account == "" && c.Region == "" && !c.OwnScope {
			c.judgeOtherScopes(ctx, env, listed, r.OtherScopes)
		}
	}
}

// judgeOtherScopes sets the Status of the scopes that report a failure. Only a diagnosis can tell an
// outage from requests that were rightly rejected.
func (c *Command) judgeOtherScopes(
	ctx context.Context, env target.Env, listed operator.ListScopesOutput, others []diagnosis.ScopeSummary,
) {
	var work errgroup.Group
	work.SetLimit(parallelScopes)

	for n := range others {
		other := &others[n]
		if !other.Fails() {
			continue
		}

		visit := c.in(other.Account, listed)
		visit.Fix = false // it would unlock a seal for the session

		work.Go(func() error {
			scope := arn.Scope{Account: other.Account, Region: other.Region}
			other.Status = other.Judge(visit.examineScope(ctx, env, scope, false))
			return nil
		})
	}
	_ = work.Wait() // errors are in the statuses
}

// omissions says what the result of ListScopes lacks.
func omissions(err error, listed *operator.ListScopesOutput) []string {
	if err != nil {
		return []string{"other accounts and Regions: " + err.Error()}
	}
	return listed.Omissions
}

func summarize(s operator.Scope) diagnosis.ScopeSummary {
	summary := diagnosis.ScopeSummary{Account: s.Account, Region: s.Region, FailedCalls: s.FailedCalls}
	for _, store := range s.UnusableKeyStores {
		summary.UnusableKeyStores = append(summary.UnusableKeyStores, diagnosis.UnusableKeyStore(store))
	}
	return summary
}
