package iamtoolbox

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/keywardtest/must"
)

const (
	management = "111122223333"
	team       = "444455556666"
	otherTeam  = "777788889999"
)

func compile(kind policy.Kind, name, statement string) *policy.Policy {
	document := `{"Version":"2012-10-17","Statement":{"Resource":"*",` + statement + `}}`
	return must.Get(policy.Compile(kind, name, []byte(document), nil))
}

// explained is what the account of a denied caller can read.
type explained struct {
	reasons []string
	details *Details
	stored  string
}

// deny explains a request by an administrator of the team.
func deny(t *testing.T, r policy.Request, root policy.Level, accounts map[string]policy.Level) (e explained) {
	r.Context = operation.Keys{"aws:sourcevpc": {"vpc-1"}}
	r.Principal = &policy.Principal{
		Caller:       policy.Caller{Type: policy.TypeUser, Account: team, ARN: arn.User(team, "admin")},
		Identity:     []*policy.Policy{compile(policy.Identity, "admin", `"Effect":"Allow","Action":"*"`)},
		Organization: "o-1/r-1/",
		Guardrails:   &policy.Guardrails{Management: management, Root: root, Accounts: accounts},
	}

	s := New(Config{Now: time.Now})
	id := s.Keep(&r)
	found := must.Get(s.find(t.Context(), team, id))
	e.details, e.stored = &found.Details, string(must.Get(json.Marshal(found)))

	for _, reason := range must.Get(s.Verdict(t.Context(), team, id)).Reasons {
		text := reason.CheckType
		for _, p := range reason.Policies {
			text += fmt.Sprintf(" %s%v", p.Name, p.Denying)
		}
		e.reasons = append(e.reasons, text)
	}
	return e
}

func TestGuardrails(t *testing.T) {
	const denial = `"Sid":"Freeze","Effect":"Deny","Action":["kms:*","sts:*"],` +
		`"Condition":{"StringNotEquals":{"aws:SourceVpc":"vpc-2"}}`
	var (
		full      = compile(policy.ServiceControl, "full", `"Effect":"Allow","Action":"*"`)
		onlyIAM   = compile(policy.ServiceControl, "only-iam", `"Effect":"Allow","Action":"iam:*"`)
		noEC2     = compile(policy.ServiceControl, "no-ec2", `"Effect":"Deny","Action":"ec2:*"`)
		scp       = compile(policy.ServiceControl, "scp", denial)
		rcp       = compile(policy.ResourceControl, "rcp", `"Principal":"*",`+denial)
		unrelated = compile(policy.ResourceControl, "unrelated", `"Principal":"*","Effect":"Deny","Action":"kms:Sign"`)
	)
	scps := func(all ...*policy.Policy) policy.Level { return policy.Level{SCPs: all} }
	rcps := func(all ...*policy.Policy) policy.Level { return policy.Level{RCPs: all} }
	key := func(account string) policy.Request {
		name := arn.Scope{Account: account, Region: "us-east-1"}.Key("1")
		return policy.Request{Action: "kms:Encrypt", Resource: name, Account: account, AcrossAccounts: true}
	}
	foreignRole := policy.Request{Action: "sts:AssumeRole", Resource: arn.IAM(otherTeam, "role/ops"), Account: otherTeam}

	for name, c := range map[string]struct {
		request          policy.Request
		root, own, other policy.Level
		want, hidden     []string
	}{
		"SCP at both levels": {
			request: key(team), root: scps(full, scp), own: scps(scp, full),
			want: []string{"SERVICE_CONTROL_POLICY scp[1]", "SERVICE_CONTROL_POLICY scp[1]"},
		},
		"no SCP of the account allows": {
			request: key(team), root: scps(full, noEC2), own: scps(onlyIAM),
			want: []string{"SERVICE_CONTROL_POLICY only-iam[]"},
		},
		"own RCP": {
			request: key(team), own: rcps(unrelated, rcp),
			want: []string{"RESOURCE_CONTROL_POLICY rcp[1]"},
		},
		"RCP of another account": {
			request: key(otherTeam), root: rcps(unrelated), other: rcps(unrelated, rcp),
			want: []string{"RESOURCE_CONTROL_POLICY rcp[1]"}, hidden: []string{"unrelated", "Freeze", ":root/"},
		},
		"own RCP and another account's role": {
			request: foreignRole, own: rcps(rcp), hidden: []string{"RESOURCE_CONTROL_POLICY"},
		},
		"key of a closed account": {
			request: key(otherTeam), other: policy.Level{Closed: true}, want: []string{ClosedAccount},
			hidden: []string{policy.CheckAllows},
		},
		"role of a closed account": {
			request: foreignRole, other: policy.Level{Closed: true}, want: []string{ClosedAccount},
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := deny(t, c.request, c.root, map[string]policy.Level{team: c.own, otherTeam: c.other})
			if diff := cmp.Diff(c.want, e.reasons); diff != "" {
				t.Error(diff)
			}

			for _, text := range append(c.hidden, "vpc-2", "aws:SourceVpc") {
				if strings.Contains(e.stored, text) {
					t.Errorf("the explanation reveals %q: %s", text, e.stored)
				}
			}
		})
	}

	t.Run("attachments", func(t *testing.T) {
		e := deny(t, key(team), scps(scp), map[string]policy.Level{team: scps(scp)})
		want := []PolicyInfo{{Type: "SERVICE_CONTROL_POLICY", URI: "scp", AttachedTo: []AttachedTo{
			{"arn:aws:organizations::111122223333:root/o-1/r-1"},
			{"arn:aws:organizations::111122223333:account/o-1/444455556666"},
		}}}
		if diff := cmp.Diff(want, e.details.Policies[1:]); diff != "" {
			t.Error(diff)
		}
	})
}
