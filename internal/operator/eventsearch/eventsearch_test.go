package eventsearch_test

import (
	"context"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/base/arn"
	"keyward/internal/operator/eventsearch"
	"keyward/internal/services/cloudtrail"
)

type names struct{}

func (names) Operation(name string) string {
	return map[string]string{"disablekey": "DisableKey"}[strings.ToLower(name)]
}

func (names) User(_ context.Context, name string) (string, error) {
	return map[string]string{"alice": "Alice"}[strings.ToLower(name)], nil
}

func (names) IsRole(_ context.Context, name string) (bool, error) { return name == "ci", nil }

func (names) Key(_ context.Context, alias string) (string, error) {
	return map[string]string{"alias/orders": "key-1"}[alias], nil
}

// describe returns a filter's conditions. Those that the audit log validates begin with "exact".
func describe(f cloudtrail.Filter) string {
	var all []string
	for _, a := range f.Attributes {
		all = append(all, "exact "+string(a.AttributeKey))
	}
	for _, alternatives := range f.AnyOf {
		var texts []string
		for _, a := range alternatives {
			texts = append(texts, string(a.AttributeKey)+"="+*a.AttributeValue)
		}
		all = append(all, strings.Join(texts, " or "))
	}
	return strings.Join(all, " and ")
}

func TestResolve(t *testing.T) {
	const iam, sts = "Username=arn:aws:iam::111122223333:", "Username=arn:aws:sts::111122223333:"

	for typed, want := range map[string]string{
		"EventName=disablekey": "EventName=DisableKey",
		"EventName=deletekey":  "EventName=deletekey or keyward:ChangeName=deletekey",
		"EventName=DeleteKey":  "exact EventName",

		"ResourceName=orders":       "ResourceName=orders or ResourceName=key-1",
		"ResourceName=deleted":      "ResourceName=deleted or ResourceName=alias/deleted",
		"ResourceName=alias/orders": "exact ResourceName",
		"ResourceName=user/a":       "ResourceName=arn:aws:iam::111122223333:user/a or ResourceName=alias/user/a",

		"Username=ALICE":            "Username=ALICE or Username=Alice",
		"Username=Alice":            "Username=Alice",
		"Username=ci":               "Username=ci or keyward:RoleName=ci",
		"Username=ci/job":           "keyward:RoleName=ci and Username=job",
		"Username=/job":             "exact Username",
		iam + "root":                "Username=root",
		iam + "user/team/ci":        "Username=ci",
		iam + "role/team/ci":        "keyward:RoleName=ci",
		iam + "group/ci":            "exact Username",
		sts + "assumed-role/ci/job": "keyward:RoleName=ci and Username=job",

		"Username=arn:aws:iam::444455556666:role/ci": "exact Username",
		"Username=" + strings.Repeat("a", 2001):      "exact Username",
		"Username=":                                  "exact Username",
		"keyward:RoleName=ci":                        "exact keyward:RoleName",
	} {
		key, value, _ := strings.Cut(typed, "=")
		f := cloudtrail.Filter{
			Scope:      arn.Scope{Account: "111122223333", Region: "us-east-1"},
			Attributes: []types.LookupAttribute{{AttributeKey: types.LookupAttributeKey(key), AttributeValue: &value}},
		}

		err := eventsearch.Resolve(t.Context(), names{}, &f)
		if got := describe(f); got != want || err != nil {
			t.Errorf("%s: got %s, %v; want %s", typed, got, err, want)
		}
	}
}
