package policy_test

import (
	"cmp"
	"slices"
	"testing"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/keywardtest/must"
)

const (
	management = "111122223333"
	payments   = "444455556666"
	search     = "777788889999"
)

// TestGuardrails starts from a request that the key policy and IAM allow: payments decrypts with its key.
func TestGuardrails(t *testing.T) {
	full := statements(t, policy.ServiceControl, `{"Effect": "Allow", "Action": "*", "Resource": "*"}`)
	denyKMS := append(statements(t, policy.ServiceControl, `{"Effect": "Deny", "Action": "kms:*", "Resource": "*"}`), full...)
	onlyIAM := statements(t, policy.ServiceControl, `{"Effect": "Allow", "Action": "iam:*"}`)

	scp := policy.Level{SCPs: denyKMS}
	rcp := policy.Level{RCPs: statements(t, policy.ResourceControl,
		`{"Effect": "Deny", "Principal": "*", "Action": ["kms:*", "sts:*", "iam:*"], "Resource": "*"}`)}

	callerOf := func(account string) func(*policy.Request) {
		return func(r *policy.Request) { r.Principal.Account = account }
	}
	callerOfType := func(kind string) func(*policy.Request) {
		return func(r *policy.Request) { r.Principal.Type = kind }
	}
	byGrant := func(r *policy.Request) {
		r.ResourcePolicy = policy.AllowsNothing
		r.Grants = []policy.Grant{{ID: "grant", Grantee: r.Principal.ARN, Operations: []string{"Decrypt"}}}
	}
	onKeyOf := func(account string) func(*policy.Request) {
		return func(r *policy.Request) { r.Account = account }
	}
	inManagement := func(r *policy.Request) { r.Account, r.Principal.Account = management, management }

	for name, c := range map[string]struct {
		root, account policy.Level
		change        func(*policy.Request)
		deniedBy      policy.Kind
		reason        policy.Reason // ExplicitDeny if empty
	}{
		"no guardrails":            {},
		"grant without guardrails": {change: byGrant},
		"full access":              {root: policy.Level{SCPs: full}, account: policy.Level{SCPs: full}},

		"SCP on the root":    {root: scp, deniedBy: policy.ServiceControl},
		"SCP on the account": {account: scp, deniedBy: policy.ServiceControl},
		"SCP and root user":  {account: scp, change: callerOfType(policy.TypeRoot), deniedBy: policy.ServiceControl},
		"SCP and grant":      {account: scp, change: byGrant, deniedBy: policy.ServiceControl},
		"SCP and other key":  {account: scp, change: onKeyOf(management), deniedBy: policy.ServiceControl},
		"SCP and outsider":   {account: scp, change: callerOf(search)},
		"SCP and management": {root: scp, change: inManagement},
		"SCP and token":      {account: scp, change: callerOfType(policy.TypeWebIdentity)},

		"root allows too little": {
			root: policy.Level{SCPs: onlyIAM}, account: policy.Level{SCPs: full},
			deniedBy: policy.ServiceControl, reason: policy.NoAllow,
		},
		"account allows too little": {
			root: policy.Level{SCPs: full}, account: policy.Level{SCPs: onlyIAM}, change: byGrant,
			deniedBy: policy.ServiceControl, reason: policy.NoAllow,
		},
		"one SCP of a level allows": {account: policy.Level{SCPs: slices.Concat(onlyIAM, full)}},
		"SCP grants nothing": {
			account: policy.Level{SCPs: full}, change: func(r *policy.Request) { r.ResourcePolicy = policy.AllowsNothing },
			deniedBy: policy.Resource, reason: policy.NoAllow,
		},

		"RCP on the root":         {root: rcp, deniedBy: policy.ResourceControl},
		"RCP on the account":      {account: rcp, deniedBy: policy.ResourceControl},
		"RCP and grant":           {account: rcp, change: byGrant, deniedBy: policy.ResourceControl},
		"RCP and outsider":        {account: rcp, change: callerOf(search), deniedBy: policy.ResourceControl},
		"RCP and operator":        {account: rcp, change: callerOf(management), deniedBy: policy.ResourceControl},
		"RCP and token":           {account: rcp, change: callerOfType(policy.TypeWebIdentity), deniedBy: policy.ResourceControl},
		"RCP and other key":       {account: rcp, change: onKeyOf(search)},
		"RCP and management key":  {root: rcp, change: onKeyOf(management)},
		"RCP and AWS managed key": {root: rcp, change: func(r *policy.Request) { r.AWSManaged = true }},
		"RCP and RetireGrant":     {root: rcp, change: func(r *policy.Request) { r.Action = "kms:RetireGrant" }},
		"RCP and IAM":             {root: rcp, change: func(r *policy.Request) { r.Action = "iam:GetRole" }},
		"RCP and unknown key":     {root: rcp, change: func(r *policy.Request) { r.Resource = "" }},
		"RCP and no resource": {
			account: rcp, change: func(r *policy.Request) { r.Action, r.Resource = "kms:CreateKey", "*" },
			deniedBy: policy.ResourceControl,
		},
		"RCP and role": {
			root: rcp, change: func(r *policy.Request) { r.Action = "sts:AssumeRole" }, deniedBy: policy.ResourceControl,
		},

		"key of a closed account": {
			account: policy.Level{Closed: true}, change: callerOf(management),
			deniedBy: policy.Resource, reason: policy.ClosedAccount,
		},
	} {
		t.Run(name, func(t *testing.T) {
			open := `{"Statement": {"Effect": "Allow", "Principal": "*", "Action": "*", "Resource": "*"}}`
			r := policy.Request{
				Principal: &policy.Principal{
					Caller:   policy.Caller{Type: policy.TypeUser, Account: payments, ARN: "arn:aws:iam::" + payments + ":user/app"},
					Identity: []*policy.Policy{policy.AllowsEverything},
					Guardrails: &policy.Guardrails{
						Management: management, Root: c.root, Accounts: map[string]policy.Level{payments: c.account},
					},
				},
				Action: "kms:Decrypt", Resource: "arn:aws:kms:us-east-1:" + payments + ":key/1", Account: payments,
				ResourcePolicy: must.Get(policy.Compile(policy.Resource, "key", []byte(open), nil)),
				AcrossAccounts: true, Context: operation.Keys{},
			}
			if c.change != nil {
				c.change(&r)
			}

			d := policy.Evaluate(&r)
			if c.deniedBy == "" && !d.Allowed {
				t.Fatalf("denied: %v", d)
			}
			if c.deniedBy != "" && (d.By.Kind != c.deniedBy || d.Reason != cmp.Or(c.reason, policy.ExplicitDeny)) {
				t.Fatalf("got %v, want a denial by a %s policy", d, c.deniedBy)
			}

			failed := slices.ContainsFunc(policy.Checks(&r), func(check policy.Check) bool {
				return check.Kind.IsGuardrail() && (check.Effect == policy.CheckDenies || check.Effect == policy.CheckDoesNotAllow)
			})
			if failed != c.deniedBy.IsGuardrail() {
				t.Errorf("a guardrail's check fails: %t", failed)
			}
		})
	}
}

func TestGuardrailSyntax(t *testing.T) {
	for statement, validAs := range map[string]policy.Kind{
		`"Effect": "Deny", "NotAction": "iam:*", "NotResource": "arn:aws:s3:::logs"`: policy.ServiceControl,
		`"Effect": "Allow", "Action": "kms:*Key*", "Resource": "*"`:                  policy.ServiceControl,
		`"Effect": "Deny", "Principal": "*", "Action": "kms:*", "Resource": "*"`:     policy.ResourceControl,

		`"Effect": "Deny", "Resource": "*"`:                                                          "",
		`"Effect": "Allow", "Principal": "*", "Action": "kms:*", "Resource": "*"`:                    "",
		`"Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "*"`:                         "",
		`"Effect": "Deny", "Principal": "*", "Action": "kms:*"`:                                      "",
		`"Effect": "Deny", "Principal": "*", "NotAction": "kms:Decrypt", "Resource": "*"`:            "",
		`"Effect": "Deny", "NotPrincipal": "*", "Action": "kms:*", "Resource": "*"`:                  "",
		`"Effect": "Deny", "Principal": {"AWS": "444455556666"}, "Action": "kms:*", "Resource": "*"`: "",
	} {
		for _, kind := range []policy.Kind{policy.ServiceControl, policy.ResourceControl} {
			_, err := policy.Compile(kind, "", []byte(`{"Version": "2012-10-17", "Statement": {`+statement+`}}`), nil)
			if (err == nil) != (kind == validAs) {
				t.Errorf("%s as a %s policy: %v", statement, kind, err)
			}
		}
	}
}
