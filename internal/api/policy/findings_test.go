package policy

import (
	"strings"
	"testing"
)

// Each line has a part of a statement, and the finding about it or nothing.
const findings = `
"Condition":{"StringEquals":{"SourceIp":"10.0.0.1"}} -> unknown condition key SourceIp; use aws:SourceIp
"Condition":{"IpAddress":{"aws:SourceIP":"10.0.0.0/8"}} ->
"Condition":{"IpAddress":{" aws:SourceIp":"10.0.0.0/8"}} -> the condition key " aws:SourceIp" has a leading or trailing space; use aws:SourceIp
"Condition":{"IpAddress":{"aws:SourceIpp":"10.0.0.0/8"}} -> unknown condition key aws:SourceIpp; use aws:SourceIp
"Condition":{"StringEquals":{"aws:ResourceTag":"x"}} -> unknown condition key aws:ResourceTag; use aws:ResourceTag/NAME
"Condition":{"StringEquals":{"aws:ResourceTag/Cost Center":" any text "}} ->
"Condition":{"StringEquals":{"kms:EncryptionContext:a/b:c":"x"}} ->
"Condition":{"StringEquals":{"s3:prefix":"x"}} ->
"Condition":{"StringEquals":{"saml:aud":"x"}} -> keyward never supplies the condition key saml:aud, so it is absent from every request
"Condition":{"StringNotEquals":{"aws:sourcevpce":"vpce-1"}} -> keyward never supplies the condition key aws:sourcevpce, so it is absent from every request
"Condition":{"StringEquals":{"kms:KeyAgreementAlgorithm":"ECDH","iam:ResourceTag/a":"","sts:ExternalId":"x"}} ->
"Condition":{"StringEquals":{"sts:ExternlId":"x"}} -> unknown condition key sts:ExternlId; use sts:ExternalId
"Condition":{"IpAddress":{"aws:SourceIp":"10.0.0.0/33"}} -> aws:SourceIp: "10.0.0.0/33" is not an IP address or a range such as 10.0.0.0/8, so it never matches
"Condition":{"IpAddress":{"aws:SourceIp":["10.0.0.1","2001:db8::/32"," 10.0.0.2"]}} -> aws:SourceIp: " 10.0.0.2" is not an IP address or a range such as 10.0.0.0/8, so it never matches
"Condition":{"StringEquals":{"aws:SourceIp":"10.0.0.0/8"}} -> aws:SourceIp: StringEquals compares strings, so the range "10.0.0.0/8" never matches; use IpAddress
"Condition":{"DateLessThan":{"aws:CurrentTime":"31.12.2026"}} -> aws:CurrentTime: "31.12.2026" is not a date such as 2026-12-31T00:00:00Z, so it never matches
"Condition":{"DateLessThan":{"aws:CurrentTime":"2026-12-31"}} ->
"Condition":{"DateLessThan":{"aws:EpochTime":"1798675200"}} ->
"Condition":{"NumericLessThan":{"aws:MultiFactorAuthAge":"1 h"}} -> aws:MultiFactorAuthAge: "1 h" is not a number, so it never matches
"Condition":{"NumericLessThan":{"aws:CurrentTime":"5"}} -> NumericLessThan never matches aws:CurrentTime, whose value is a date such as 2026-12-31T00:00:00Z
"Condition":{"NumericLessThanEquals":{"kms:ValidTo":"1546257599.0"},"DateLessThan":{"kms:ValidTo":"2026-12-31"}} ->
"Condition":{"NumericLessThan":{"kms:TrailingDaysWithoutKeyUsage":"90"},"StringEquals":{"kms:GranteeServicePrincipal":"s3.amazonaws.com"}} ->
"Condition":{"IpAddress":{"aws:CurrentTime":"10.0.0.1"}} -> IpAddress never matches aws:CurrentTime, whose value is a date such as 2026-12-31T00:00:00Z
"Condition":{"Bool":{"aws:SecureTransport":"yes"}} -> aws:SecureTransport: "yes" is not true or false, so it never matches
"Condition":{"Bool":{"aws:SecureTransport":"True"}} ->
"Condition":{"StringEquals":{"kms:MultiRegion":"True"}} -> kms:MultiRegion: "True" never matches; use true or false
"Condition":{"StringEqualsIgnoreCase":{"kms:MultiRegion":"True"}} ->
"Condition":{"Null":{"aws:TokenIssueTime":"true"}} ->
"Condition":{"StringEquals":{"kms:CallerAccount":"12345678901"}} -> kms:CallerAccount: "12345678901" never matches; use a 12-digit account ID
"Condition":{"StringLike":{"kms:CallerAccount":"1234*"}} ->
"Condition":{"StringEquals":{"kms:ViaService":"s3.us-east-1.amazonaws.com "}} -> kms:ViaService: "s3.us-east-1.amazonaws.com " never matches; use a string without spaces
"Condition":{"StringEquals":{"aws:PrincipalTag/team":"${aws:ResourceTag/team}"}} ->
"Condition":{"ArnLike":{"aws:PrincipalArn":"role/app"}} -> aws:PrincipalArn: "role/app" does not have the six parts of an ARN, so it never matches; use * for each part that may vary
"Condition":{"ArnLike":{"aws:PrincipalArn":"arn:aws:sts::111122223333:assumed-role/app/*"}} -> aws:PrincipalArn is the ARN of the role, not of its session, so "arn:aws:sts::111122223333:assumed-role/app/*" never matches; use arn:aws:iam::ACCOUNT:role/NAME
"Action":"iam:Create*","Condition":{"Null":{"aws:ResourceTag/a":"false"}} -> iam:CreateInstanceProfile does not supply aws:ResourceTag/a, because the resource does not exist yet; for the tags of a new resource, use aws:RequestTag/NAME
"Action":["*","iam:*","iam:Delete*"],"Condition":{"Null":{"aws:ResourceTag/a":"false"}} ->
"Action":"kms:Encrpyt" -> unknown action kms:Encrpyt; use kms:Encrypt
"Action":["KMS:re*","kms:Describe*","s3:GetObject"] ->
"Action":"kms:ReEncrypt" -> unknown action kms:ReEncrypt; use kms:ReEncryptFrom and kms:ReEncryptTo, or kms:ReEncrypt*
"Resource":["arn:aws:kms:us-east-1:111122223333:key/1234abcd-12ab-34cd-56ef-1234567890ab","arn:aws:kms:*:key/*","arn:aws:kms:*","arn:aws:s3:::x","arn:aws:kms:*:*:key/mrk-*"] ->
"Resource":"arn:aws:kms:us-east-1:111122223333:key/${aws:PrincipalTag/key}" ->
"Resource":"arn:aws:kms:us-east-1:111122223333:1234abcd-12ab-34cd-56ef-1234567890ab" -> "arn:aws:kms:us-east-1:111122223333:1234abcd-12ab-34cd-56ef-1234567890ab" is not a valid key ARN; use arn:aws:kms:REGION:ACCOUNT:key/KEY-ID
"Resource":"arn:aws:kms:us-east-1:11122223333:key/*" -> "arn:aws:kms:us-east-1:11122223333:key/*" is not a valid key ARN; use arn:aws:kms:REGION:ACCOUNT:key/KEY-ID
"Resource":"arn:aws:kms:us-east-1:111122223333:alias/app" -> requests are authorized against the key ARN, not the alias ARN, so "arn:aws:kms:us-east-1:111122223333:alias/app" never matches; use the key's ARN, or the condition key kms:RequestAlias
"Action":"kms:CreateAlias","Resource":"arn:aws:kms:us-east-1:111122223333:alias/app" ->
`

func TestFindings(t *testing.T) {
	for line := range strings.Lines(strings.TrimSpace(findings)) {
		part, want, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ->")
		want = strings.TrimSpace(want)
		for _, missing := range []string{`"Action":"kms:Encrypt"`, `"Resource":"*"`} {
			if name, _, _ := strings.Cut(missing, ":"); !strings.Contains(part, name+":") {
				part += "," + missing
			}
		}
		got := findingsIn(t, Identity, `{"Version":"2012-10-17","Statement":{"Sid":"a","Effect":"Allow",`+part+`}}`)
		if want != "" {
			want = "statement 1 (a): " + want
		}
		if got != want {
			t.Errorf("%s\ngot  %s\nwant %s", part, got, want)
		}
	}
}

func findingsIn(t *testing.T, kind Kind, text string) string {
	t.Helper()
	d, err := grammars[kind].parse([]byte(text))
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	var all []string
	for _, f := range d.Findings(kind) {
		all = append(all, f.String())
	}
	return strings.Join(all, "; ")
}

func TestFindingsInKeyPolicies(t *testing.T) {
	for part, want := range map[string]string{
		`"Resource":"*"`:         "",
		`"Resource":"alias/app"`: `statement 1: the resource "alias/app" is not the ARN of a key, so it never matches; use "*", which means this key`,
		`"Resource":"*","Condition":{"ForAnyValue:StringEquals":{"kms:ResourceAliases":"alias/app"}}`:     "statement 1: kms:ResourceAliases is always absent in a key policy; use it in an IAM policy",
		`"Resource":"*","Condition":{"StringEquals":{"aws:PrincipalTag/team":"${aws:ResourceTag/team}"}}`: `statement 1: "${aws:ResourceTag/team}" is a policy variable only in policies that begin with "Version": "2012-10-17"`,
	} {
		if got := findingsIn(t, Resource, `{"Statement":{"Effect":"Allow","Principal":"*","Action":"kms:*",`+part+`}}`); got != want {
			t.Errorf("%s\ngot  %s\nwant %s", part, got, want)
		}
	}
}

func TestFindingsNameTheirPlace(t *testing.T) {
	const allow = `"Effect":"Allow","Action":"kms:*","Resource":"*"`
	for document, want := range map[string]Finding{
		`{"Statement":[{` + allow + `},{"Effect":"Deny","Action":["kms:Sign","kms:Sing"],"Resource":"*"}]}`: {Statement: 2, Element: "kms:Sing"},
		`{"Statement":{` + allow + `,"Condition":{"Bool":{"aws:SecureTransport":"no"}}}}`:                   {Statement: 1, Element: "no"},
		`{"Statement":{` + allow + `,"Condition":{"Bool":{"aws:SecureTransprt":"true"}}}}`:                  {Statement: 1, Element: "aws:SecureTransprt"},
		`{"Statement":[{` + allow + `},{"Effect":"Perhaps"}]}`:                                              {Statement: 2, Refused: true},
		`{"Statement":[{"Sid":"a",` + allow + `},{"Sid":"a",` + allow + `}]}`:                               {Refused: true},
		`{`: {Refused: true},
	} {
		found := FindingsIn(Identity, document)
		if len(found) != 1 || found[0].Text == "" {
			t.Errorf("%s: %v", document, found)
			continue
		}
		if found[0].Text, found[0].Sid = "", ""; found[0] != want {
			t.Errorf("%s\ngot  %+v\nwant %+v", document, found[0], want)
		}
	}
}

func TestReadContext(t *testing.T) {
	for pair, valid := range map[string]bool{
		"aws:SourceIp=10.1.2.3": true, "aws:sourceip=10.1.2.3": true, "SourceIp=10.1.2.3": false, "aws:SourceIp=10.0.0.0/8": false,
		"aws:CurrentTime=2027-01-01T00:00:00Z": true, "aws:CurrentTime=tomorrow": false, "aws:PrincipalTag/team=a b": true, "s3:prefix=x": true,
	} {
		key, value, _ := strings.Cut(pair, "=")
		if _, err := ReadContext(key, value); (err == nil) != valid {
			t.Errorf("%s: %v", pair, err)
		}
	}
	if value, err := ReadContext("aws:MultiFactorAuthPresent", "True"); value != "true" || err != nil {
		t.Errorf("True is %s, %v", value, err)
	}
}
