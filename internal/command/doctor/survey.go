package doctor

import (
	"cmp"
	"context"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"golang.org/x/sync/errgroup"

	"keyward/internal/base/arn"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/gather"
	"keyward/internal/operator"
)

// parallelScopes keeps a few unresponsive key stores from delaying the others, without causing an overload.
const parallelScopes = 4

// examineAll is `keyward doctor --all`.
func (c *Command) examineAll(ctx context.Context, env target.Env) error {
	if found, err := requireDatabase(ctx, c.own); err != nil {
		c.printFailure(env, found.WithError(err), err)
		return cli.ExitStatus(cli.StatusUnexamined)
	}

	listed, listErr := c.listScopes(ctx, operator.ListScopesInput{})
	survey := diagnosis.Survey{
		Report: diagnosis.Report{KeyStores: []diagnosis.KeyStore{}},
		Scopes: c.examineScopes(ctx, env, listed),
	}
	if only := survey.Scopes[0]; listErr != nil && only.Error != "" { // keyward is down, for example
		c.printFailure(env, only, c.explain(listErr, c.own))
		return cli.ExitStatus(cli.StatusUnexamined)
	}

	for _, omission := range omissions(listErr, &listed) {
		check := diagnosis.Check{Name: diagnosis.CheckScopes, State: diagnosis.StateUnknown, Text: omission}
		survey.Installation = append(survey.Installation, check)
	}
	c.addInstallation(ctx, c.own, &survey.Report, c.searchLockedKeys(ctx, c.own))

	for n := range survey.Scopes {
		scope := &survey.Scopes[n]
		scope.CompleteSealCommands(c.ownerFlags, c.host.SealCommand)
		survey.Overloaded = survey.Overloaded || scope.Overloaded
	}
	survey.Status = survey.OverallStatus()

	var err error
	if c.JSON {
		err = cli.PrintJSON(env.Stdout, survey)
	} else {
		err = c.printSurvey(env.Stdout, survey, listed, c.printOptions(env))
	}

	repairsOwnAccount := func(r diagnosis.Report) bool { return hasRepairs(r) && !c.in(r.Account, listed).guest }
	if slices.ContainsFunc(survey.Scopes, repairsOwnAccount) {
		c.hintCredentials(env)
	}
	return cmp.Or(err, exitStatus(survey.Status))
}

// examineScopes returns a report for the caller's own account and Region, and then for each listed one.
func (c *Command) examineScopes(ctx context.Context, env target.Env, listed operator.ListScopesOutput) []diagnosis.Report {
	scopes := []arn.Scope{{Account: listed.Account, Region: c.own.Region}}
	for _, s := range listed.Scopes {
		if scope := (arn.Scope{Account: s.Account, Region: s.Region}); scope != scopes[0] {
			scopes = append(scopes, scope)
		}
	}

	reports := make([]diagnosis.Report, len(scopes))
	var work errgroup.Group
	work.SetLimit(parallelScopes)

	for n, scope := range scopes {
		work.Go(func() error {
			reports[n] = c.in(scope.Account, listed).examineScope(ctx, env, scope, n == 0)
			return nil
		})
	}
	_ = work.Wait() // errors are in the reports

	for _, s := range listed.Scopes {
		if n := slices.Index(scopes, arn.Scope{Account: s.Account, Region: s.Region}); s.AccountIsClosed {
			reports[n].Installation = append(reports[n].Installation, diagnosis.ClosedAccountCheck(s.Account))
		}
	}
	return reports
}

// in returns a copy of the command for one of the listed accounts.
func (c *Command) in(account string, listed operator.ListScopesOutput) *Command {
	visit := *c
	visit.Account = account
	visit.guest = listed.AllAccounts && account != listed.Account
	return &visit
}

// examineScope uses the CloudHSM CLI only in the caller's own scope. The CLI's configuration applies to
// the whole process, and the login in the environment must not be tried on other clusters.
func (c *Command) examineScope(ctx context.Context, env target.Env, scope arn.Scope, isOwn bool) diagnosis.Report {
	var hsms gather.HSMs
	if isOwn {
		hsms = c.hsms(env, c.own)
	}

	account := c.own
	account.Region = scope.Region

	found, err := c.diagnoseScope(ctx, env, account, hsms)
	found.Account = cmp.Or(scope.Account, found.Account)
	found.Region = scope.Region
	if err != nil {
		return found.WithError(err)
	}

	// An overload affects all scopes alike.
	if !isOwn {
		found.Installation = slices.DeleteFunc(found.Installation, func(c diagnosis.Check) bool {
			return c.Name == diagnosis.CheckOverload
		})
	}

	found.Installation = diagnosis.LinkManuals(found.Installation)
	found.Status = found.OverallStatus()
	return found
}

func (c *Command) diagnoseScope(
	ctx context.Context, env target.Env, account aws.Config, hsms gather.HSMs,
) (found diagnosis.Report, err error) {
	if c.guest {
		if account, err = c.enterAccount(ctx, env, account); err != nil {
			return found, err
		}
	}
	if found, err = c.diagnose(ctx, account, hsms, gather.Subject{}); err != nil {
		return found, err
	}

	c.addExpirations(ctx, account, &found, func(e diagnosis.Ending) bool {
		return hasScope(e) && e.BelongsTo(arn.Scope{Account: found.Account, Region: account.Region})
	})
	return found, nil
}

// hasScope reports whether an expiration belongs to one account, and not to the whole installation.
func hasScope(e diagnosis.Ending) bool { return accountID.MatchString(e.Account) }
