package policy

import (
	"strings"
	"testing"
)

func TestForesee(t *testing.T) {
	const yes, maybe, no = "yes", "conditional", "no"
	const role = "arn:aws:iam::444455556666:role/"
	values := fixedContext{
		"aws:principalarn":     {role + AnyText},
		"aws:principalaccount": {AnyText},
		"aws:resourceaccount":  {corpusAccount},
		"aws:userid":           {"AROA1:" + AnyText},
		"aws:principaltype":    {"AssumedRole"},
	}
	varies := func(key string) bool { return strings.HasPrefix(key, "aws:principaltag/") }
	excludes := func(key, text string, _ bool) bool { return key == "aws:principalaccount" && text == corpusAccount }

	decide := func(statements string) string {
		p := &Principal{
			Caller:   Caller{Type: TypeUser, Account: corpusAccount},
			Identity: []*Policy{mustCompile(t, Identity, `{"Version":"2012-10-17","Statement":[`+statements+`]}`)},
			Context:  map[string][]string{"aws:principaltag/team": {"shop"}},
			Excludes: excludes,
		}
		d, conditional := Foresee(&Request{Principal: p, Action: "kms:Decrypt", Resource: corpusKey, Context: values}, varies)
		switch {
		case conditional:
			return maybe
		case d.Allowed:
			return yes
		default:
			return no
		}
	}
	when := func(condition string) string { return `"Resource":"*","Condition":{` + condition + `}` }

	for elements, want := range map[string]string{
		when(`"StringLike":{"aws:userid":"AROA1:*"}`):                                 yes,
		when(`"StringLike":{"aws:userid":["AROA1:a*","AROA*"]}`):                      yes,
		when(`"StringLike":{"aws:userid":"AROA1:?"}`):                                 maybe,
		when(`"StringLike":{"aws:userid":"*:job"}`):                                   maybe,
		when(`"StringLike":{"aws:userid":"AROA2:*"}`):                                 no,
		when(`"StringNotLike":{"aws:userid":"AROA2:*"}`):                              yes,
		when(`"StringEquals":{"aws:userid":"AROA1:job"}`):                             maybe,
		when(`"StringEquals":{"aws:userid":"AROA1"}`):                                 no,
		when(`"StringEqualsIgnoreCase":{"aws:userid":"aroa1:\ufffd"}`):                maybe,
		when(`"Null":{"aws:userid":"false"}`):                                         yes,
		when(`"ArnLike":{"aws:PrincipalArn":"arn:*:iam::*:role/*"}`):                  yes,
		when(`"ArnLike":{"aws:PrincipalArn":"arn:*:iam::*:role/app"}`):                maybe,
		when(`"ArnLike":{"aws:PrincipalArn":"arn:*:iam::111122223333:*"}`):            no,
		when(`"ArnLike":{"aws:PrincipalArn":"arn:*:sts::*:role/app"}`):                no,
		when(`"NumericLessThan":{"aws:PrincipalAccount":"500000000000"}`):             maybe,
		when(`"StringEquals":{"aws:PrincipalAccount":"111122223333"}`):                no,
		when(`"StringEquals":{"aws:PrincipalAccount":"${aws:ResourceAccount}"}`):      no,
		when(`"StringEquals":{"aws:ResourceAccount":"${aws:PrincipalAccount}"}`):      no,
		when(`"StringEquals":{"aws:PrincipalTag/team":"shop"}`):                       maybe,
		when(`"Null":{"aws:PrincipalTag/other":"true"}`):                              maybe,
		when(`"StringEquals":{"aws:PrincipalType":"${aws:PrincipalTag/team}"}`):       maybe,
		when(`"StringEquals":{"aws:PrincipalType":"x${aws:PrincipalTag/team}"}`):      no,
		`"Resource":"arn:aws:kms:*:*:key/${aws:PrincipalTag/team}"`:                   maybe,
		`"NotResource":"arn:aws:kms:*:*:key/${aws:PrincipalTag/team}"`:                maybe,
		`"Resource":["arn:aws:kms:*:*:key/${aws:PrincipalTag/team}","arn:aws:kms:*"]`: yes,
		`"Resource":"arn:aws:s3:::bucket/${aws:PrincipalTag/team}"`:                   no,
	} {
		allowed := decide(`{"Effect":"Allow","Action":"*",` + elements + `}`)
		denied := decide(`{"Effect":"Allow","Action":"*","Resource":"*"},{"Effect":"Deny","Action":"*",` + elements + `}`)

		if opposite := map[string]string{yes: no, maybe: maybe, no: yes}; allowed != want || denied != opposite[want] {
			t.Errorf("%s: got %s in an Allow and %s in a Deny, want %s and the opposite", elements, allowed, denied, want)
		}
	}
}
