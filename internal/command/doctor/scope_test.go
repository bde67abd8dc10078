package doctor

import (
	"regexp"
	"strings"
	"testing"

	"keyward/internal/base/arn"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
)

var (
	home       = arn.Scope{Account: "111122223333", Region: "us-east-1"}
	homeAbroad = arn.Scope{Account: home.Account, Region: "eu-west-1"}
	team       = arn.Scope{Account: "444455556666", Region: "us-east-1"}
	teamAbroad = arn.Scope{Account: team.Account, Region: "eu-west-1"}
)

func TestChooseScope(t *testing.T) {
	for name, c := range map[string]struct {
		found        []arn.Scope
		named, given arn.Scope
		onlyOwn      bool
		want         arn.Scope // zero for an error
	}{
		"unknown ID":                  {want: home},
		"team's ID":                   {found: []arn.Scope{teamAbroad}, want: teamAbroad},
		"replica at home":             {found: []arn.Scope{homeAbroad, home}, want: home},
		"team's replicas":             {found: []arn.Scope{team, teamAbroad}},
		"team's replicas, --region":   {found: []arn.Scope{team, teamAbroad}, given: arn.Scope{Region: team.Region}, want: team},
		"ID outside of --account":     {found: []arn.Scope{homeAbroad}, given: arn.Scope{Account: team.Account}, want: team},
		"ARN of a deleted key":        {named: teamAbroad, want: teamAbroad},
		"ARN in another Region":       {named: homeAbroad, onlyOwn: true, want: homeAbroad},
		"shared key, no wider access": {named: team, onlyOwn: true, want: home},
	} {
		listed := operator.ListScopesOutput{Account: home.Account, AllAccounts: !c.onlyOwn}
		for _, s := range c.found {
			listed.Scopes = append(listed.Scopes, operator.Scope{Account: s.Account, Region: s.Region})
		}

		got, err := chooseScope(listed, c.named, c.given, home.Region)
		if fails := c.want == (arn.Scope{}); (err != nil) != fails || !fails && got != c.want {
			t.Errorf("%s: got %v and %v, want %v", name, got, err, c.want)
		}
	}
}

func TestGoodVerdictNamesItsScope(t *testing.T) {
	hostile := diagnosis.UnusableKeyStore{Id: "cks-1", Name: "\x1b[2J", Problem: "is DISCONNECTED"}
	failing := diagnosis.ScopeSummary{Account: team.Account, Region: team.Region}
	failing.UnusableKeyStores = append(failing.UnusableKeyStores, hostile)
	cleared := []diagnosis.ScopeSummary{{Account: team.Account, FailedCalls: 2, Status: diagnosis.StateWell}}

	for name, c := range map[string]struct {
		report  diagnosis.Report
		scoped  bool
		command string
	}{
		"only scope":   {},
		"quiet team":   {diagnosis.Report{OtherScopes: []diagnosis.ScopeSummary{{Account: team.Account}}}, true, "doctor --all"},
		"failing team": {diagnosis.Report{OtherScopes: []diagnosis.ScopeSummary{failing}}, true, "--account " + team.Account},
		"cleared team": {diagnosis.Report{OtherScopes: cleared}, true, "--account " + team.Account},
		"unlisted":     {diagnosis.Report{Unchecked: []diagnosis.Unknown{{Link: diagnosis.CheckScopes}}}, true, ""},
	} {
		c.report.Account = home.Account
		c.report.Region = home.Region

		var out strings.Builder
		must.Do(t, Print(&out, c.report, PrintOptions{}))

		verdict, rest, _ := strings.Cut(out.String(), "\n")
		if strings.Contains(verdict, home.Account) != c.scoped || !strings.Contains(rest, c.command) || strings.Contains(rest, "\x1b") {
			t.Errorf("%s:\n%s", name, &out)
		}
	}
}

func TestSurveyHasOneVerdict(t *testing.T) {
	well := diagnosis.Report{Account: home.Account, Region: home.Region, Status: diagnosis.StateWell}
	failed := diagnosis.Report{Account: team.Account, Region: team.Region, Status: diagnosis.StateUnknown, Error: "timeout"}
	broken := diagnosis.Report{Account: team.Account, Region: teamAbroad.Region, Status: diagnosis.StateBroken}
	broken.Clients = &diagnosis.Clients{Findings: []diagnosis.Finding{{Severity: diagnosis.SeverityBroken}}}

	for _, c := range []struct {
		scopes []diagnosis.Report
		want   string
	}{
		{[]diagnosis.Report{well}, diagnosis.StateWell},
		{[]diagnosis.Report{well, failed}, diagnosis.StateUnknown},
		{[]diagnosis.Report{failed, well, broken}, diagnosis.StateBroken},
	} {
		survey := diagnosis.Survey{Scopes: c.scopes}
		survey.Status = survey.OverallStatus()

		var out strings.Builder
		command := &Command{host: target.InShell(cli.Env{}).Target}
		listed := operator.ListScopesOutput{Account: home.Account, AllAccounts: true}
		must.Do(t, command.printSurvey(&out, survey, listed, PrintOptions{}))

		teamLooksWell := strings.Contains(out.String(), "✓ Account "+team.Account)
		if survey.Status != c.want || !strings.HasPrefix(out.String(), symbols[c.want].sign) || teamLooksWell {
			t.Errorf("got %s, want %s:\n%s", survey.Status, c.want, &out)
		}
	}
}

func TestSurveyBeginsWithProblems(t *testing.T) {
	scope := func(account string) diagnosis.Report {
		return diagnosis.Report{Account: account, Region: team.Region, Status: diagnosis.StateWell}
	}

	denied := scope("500000000001")
	denied.Clients = &diagnosis.Clients{Failures: []diagnosis.FailedCalls{{State: diagnosis.StateRefused, Text: "routine-denial"}}}
	deleting := scope("500000000002")
	deleting.Installation = []diagnosis.Check{{
		Name: diagnosis.CheckEnding, State: diagnosis.StateWell, Label: diagnosis.LabelRemark,
		Ending: &diagnosis.Ending{What: "doomed-key", Account: "500000000002"},
	}}
	warned := scope("500000000003")
	warned.AfterRestore = &diagnosis.RestoreAdvice{Text: "unused-key"}
	broken := scope("500000000004")
	broken.Status = diagnosis.StateBroken
	broken.Clients = &diagnosis.Clients{Findings: []diagnosis.Finding{{
		Link: diagnosis.LinkKeys, Severity: diagnosis.SeverityBroken, Sentence: "disabled-key",
	}}}

	survey := diagnosis.Survey{Scopes: []diagnosis.Report{denied, deleting, warned, broken}}
	survey.Installation = []diagnosis.Check{{Name: diagnosis.CheckDisk, State: diagnosis.StateAtRisk, Text: "full-disk"}}
	survey.Status = survey.OverallStatus()

	var out strings.Builder
	command := &Command{host: target.InShell(cli.Env{}).Target}
	listed := operator.ListScopesOutput{Account: home.Account, AllAccounts: true}
	must.Do(t, command.printSurvey(&out, survey, listed, PrintOptions{}))

	order := regexp.MustCompile(`(?s)disabled-key.*full-disk.*unused-key.*` +
		`\n✓ Account 500000000001[^\n]*\n✓ Account 500000000002.*doomed-key`)
	if !order.MatchString(out.String()) || strings.Contains(out.String(), "routine-denial") {
		t.Errorf("got:\n%s", &out)
	}
}
