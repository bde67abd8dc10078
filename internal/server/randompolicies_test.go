package server

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"

	"keyward/internal/base/arn"
	"keyward/internal/keywardtest/must"
)

// Few values, so that conditions often match.
var (
	teams        = []string{"a", "b"}
	sessionNames = []string{"job", "night"}
)

// policyMaker writes random policies about the principals of a randomWorld.
type policyMaker struct {
	*rand.Rand
	principals []string // ARNs
	ids        []string // values and patterns for aws:userid
}

type element = map[string]any

func (m *policyMaker) oneIn(n int) bool { return m.IntN(n) == 0 }

func (m *policyMaker) pick(among ...string) string { return among[m.IntN(len(among))] }

// some returns one value or more.
func (m *policyMaker) some(next func() string) []string {
	values := []string{next()}
	for m.oneIn(3) {
		values = append(values, next())
	}
	return values
}

func (m *policyMaker) keyPolicy() string {
	var statements []string
	for n := range 1 + m.IntN(4) {
		s := m.statement(n > 0 && m.oneIn(2), false)
		if s["Effect"] == "Deny" && m.oneIn(4) {
			s["NotPrincipal"] = element{"AWS": m.spared()}
		} else {
			s["Principal"] = element{"AWS": m.some(m.principal)}
		}
		statements = append(statements, string(must.Get(json.Marshal(s))))
	}
	return policyOf(statements...)
}

// identityStatements returns those of an identity policy, a boundary or a session policy.
func (m *policyMaker) identityStatements() string {
	var statements []string
	for n := range 1 + m.IntN(3) {
		statements = append(statements, string(must.Get(json.Marshal(m.statement(n > 0 && m.oneIn(2), true)))))
	}
	return strings.Join(statements, ",")
}

// statement treats Decrypt and ReEncryptFrom alike, as the inventory does. It never denies calls to STS.
func (m *policyMaker) statement(denies, inIAM bool) element {
	s := element{"Effect": "Allow"}
	if denies {
		s["Effect"] = "Deny"
	}

	decrypt := []string{"kms:Decrypt", "kms:ReEncryptFrom"}
	switch m.IntN(10) {
	case 0:
		s["Action"] = "kms:Encrypt"
	case 1:
		s["NotAction"] = append(decrypt, "sts:*")
	case 2, 3:
		s["NotAction"] = []string{"kms:Encrypt", "sts:*"}
	case 4, 5:
		s["Action"] = "kms:*"
	default:
		s["Action"] = decrypt
	}

	if m.oneIn(8) {
		s[m.pick("Resource", "NotResource")] = "arn:aws:kms:*:*:key/" +
			m.pick("*", "*${aws:PrincipalTag/team}*", "*${aws:PrincipalTag/team, 'f'}", "${aws:userid}")
	} else {
		s["Resource"] = "*"
	}

	conditions := map[string]element{}
	for range []int{0, 1, 1, 1, 2}[m.IntN(5)] {
		operator, key, values := m.condition(inIAM)
		conditions[operator] = element{key: values}
	}
	if len(conditions) > 0 {
		s["Condition"] = conditions
	}
	return s
}

func (m *policyMaker) principal() string {
	switch m.IntN(8) {
	case 0, 1:
		return "*"
	case 2, 3, 4:
		return m.pick(randomAccounts...)
	case 5:
		id, _, _ := strings.Cut(m.pick(m.ids...), ":")
		return id
	default:
		return m.pick(m.principals...)
	}
}

// spared returns a NotPrincipal element, which must name a caller's account, role and session together.
func (m *policyMaker) spared() []string {
	account := m.pick(randomAccounts...)
	names := slices.DeleteFunc(slices.Clone(m.principals), func(name string) bool {
		return !strings.Contains(name, account) || m.oneIn(4)
	})
	return append(names, m.pick(account, account, m.principal()))
}

func (m *policyMaker) condition(inIAM bool) (operator, key string, values []string) {
	key, operators, next := m.conditionKey(inIAM)
	if m.oneIn(12) {
		return "Null", key, []string{m.pick("true", "false")}
	}

	operator = m.pick(strings.Fields(operators)...)
	if m.oneIn(6) {
		operator += "IfExists"
	}
	if m.oneIn(6) && !strings.HasPrefix(key, "kms:EncryptionContext:") { // KMS rejects ForAllValues there
		operator = m.pick("ForAnyValue:", "ForAllValues:") + operator
	}
	return operator, key, m.some(next)
}

// conditionKey returns a key with suitable operators, and a source of values.
func (m *policyMaker) conditionKey(inIAM bool) (key, operators string, next func() string) {
	const (
		text = "StringEquals StringNotEquals StringLike StringNotLike StringLike StringNotLike " +
			"StringEqualsIgnoreCase StringNotEqualsIgnoreCase"
		arns    = "ArnEquals ArnLike ArnNotEquals ArnNotLike ArnLike ArnNotLike ArnLike ArnNotLike " + text
		numbers = "NumericEquals NumericNotEquals NumericLessThan NumericGreaterThanEquals"
	)
	of := func(values ...string) func() string { return func() string { return m.pick(values...) } }
	team := of("a", "b", "A", "?", "${aws:PrincipalTag/team}", "${aws:PrincipalTag/team, 'a'}", "${kms:EncryptionContext:team}")
	account := of(append([]string{"2222*", "*3", "${aws:ResourceAccount}", "${aws:PrincipalAccount}"}, randomAccounts...)...)

	switch m.IntN(24) {
	case 0, 1, 2, 3:
		return "aws:PrincipalArn", arns, m.arnPattern
	case 4, 5, 6:
		return "aws:userid", text, func() string {
			return m.pick(m.pick(m.ids...), m.pick(m.ids...), m.pick("AROA*", "AIDA*", "*:job", "*:?????", "2222*"))
		}
	case 7, 8, 9:
		return "aws:PrincipalTag/team", text, team
	case 10, 11:
		return m.pick("kms:CallerAccount", "aws:PrincipalAccount", "aws:ResourceAccount"), text, account
	case 12:
		return "aws:PrincipalAccount", numbers, of(randomAccounts...)
	case 13, 14:
		return "aws:PrincipalType", text, of("Account", "User", "AssumedRole", "FederatedUser", "*User")
	case 15:
		return "aws:username", text, of("alice", "BOB", "b*", "${aws:username}")
	case 16:
		return "kms:EncryptionContext:team", text, team
	case 17:
		return m.pick("kms:EncryptionContextKeys", "aws:SourceIdentity", "kms:ViaService", "aws:PrincipalOrgID"), text, of("team", "o-*")
	case 18, 19:
		key = m.pick("aws:MultiFactorAuthPresent", "aws:MultiFactorAuthPresent", "aws:SecureTransport", "aws:PrincipalIsAWSService")
		return key, "Bool", of("true", "false")
	case 20:
		return m.pick("aws:TokenIssueTime", "aws:CurrentTime"), "DateLessThan DateGreaterThan", of("2001-01-01", "2999-01-01")
	case 21:
		return "aws:SourceIp", "IpAddress NotIpAddress", of("127.0.0.0/8", "192.0.2.0/24")
	case 22:
		return m.pick("kms:KeySpec", "kms:EncryptionAlgorithm", "aws:RequestedRegion"), text, of("SYMMETRIC_DEFAULT", "us-*")
	default:
		if inIAM {
			return "aws:ResourceTag/team", text, team
		}
		return "aws:PrincipalTag/team", text, team
	}
}

// arnPattern returns the ARN of a principal, often with wildcards or variables.
func (m *policyMaker) arnPattern() string {
	a := must.Get(arn.Parse(m.pick(m.principals...)))
	if m.oneIn(3) {
		a.Account = m.pick("*", "2222*", "????????????", "${aws:PrincipalAccount}", "${aws:ResourceAccount}")
	}
	if m.oneIn(3) {
		a.Resource = m.pick("*", "role/*", "user/*", "*/a*", "ROLE/APP", "user/${aws:username}", "federated-user/*")
	}
	if m.oneIn(6) {
		a.Service = "*"
	}
	return a.String()
}
