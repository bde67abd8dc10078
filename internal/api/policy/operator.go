package policy

import (
	"cmp"
	"encoding/base64"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// comparison reports whether a value of the request matches a value of the policy.
type comparison func(value string) bool

// operator is a condition operator.
type operator struct {
	// compile prepares a value of the policy. It returns nil if the value has the wrong type; then nothing matches.
	compile func(text string) comparison
	// negated operators are met if the comparison fails or the key is absent.
	negated bool
	// variables: the policy's values may contain policy variables.
	variables bool
	// wildcards: the policy's values may contain wildcards.
	wildcards bool
	// ignoresCase and arns: the operator compares strings in any case, or ARNs part by part.
	ignoresCase, arns bool
	// null: the operator tests only whether the key is present. It cannot be combined with IfExists.
	null bool
}

// operators are the condition operators in the IAM User Guide, "Condition operators".
var operators = map[string]operator{
	"StringEquals":              {compile: equal, variables: true},
	"StringNotEquals":           {compile: equal, variables: true, negated: true},
	"StringEqualsIgnoreCase":    {compile: equalFold, variables: true, ignoresCase: true},
	"StringNotEqualsIgnoreCase": {compile: equalFold, variables: true, ignoresCase: true, negated: true},
	"StringLike":                {compile: like, variables: true, wildcards: true},
	"StringNotLike":             {compile: like, variables: true, wildcards: true, negated: true},

	"NumericEquals":            {compile: numeric(func(order int) bool { return order == 0 })},
	"NumericNotEquals":         {compile: numeric(func(order int) bool { return order == 0 }), negated: true},
	"NumericLessThan":          {compile: numeric(func(order int) bool { return order < 0 })},
	"NumericLessThanEquals":    {compile: numeric(func(order int) bool { return order <= 0 })},
	"NumericGreaterThan":       {compile: numeric(func(order int) bool { return order > 0 })},
	"NumericGreaterThanEquals": {compile: numeric(func(order int) bool { return order >= 0 })},

	"DateEquals":            {compile: date(func(order int) bool { return order == 0 })},
	"DateNotEquals":         {compile: date(func(order int) bool { return order == 0 }), negated: true},
	"DateLessThan":          {compile: date(func(order int) bool { return order < 0 })},
	"DateLessThanEquals":    {compile: date(func(order int) bool { return order <= 0 })},
	"DateGreaterThan":       {compile: date(func(order int) bool { return order > 0 })},
	"DateGreaterThanEquals": {compile: date(func(order int) bool { return order >= 0 })},

	"Bool":         {compile: boolean},
	"BinaryEquals": {compile: binary},
	"IpAddress":    {compile: address},
	"NotIpAddress": {compile: address, negated: true},

	"ArnEquals":    {compile: likeARN, variables: true, wildcards: true, arns: true},
	"ArnLike":      {compile: likeARN, variables: true, wildcards: true, arns: true},
	"ArnNotEquals": {compile: likeARN, variables: true, wildcards: true, arns: true, negated: true},
	"ArnNotLike":   {compile: likeARN, variables: true, wildcards: true, arns: true, negated: true},

	"Null": {compile: boolean, null: true},
}

// Operators returns the names of all condition operators.
func Operators() []string { return slices.Sorted(maps.Keys(operators)) }

func equal(text string) comparison { return func(v string) bool { return v == text } }

func equalFold(text string) comparison {
	return func(v string) bool { return strings.EqualFold(v, text) }
}

func like(p string) comparison {
	if !hasWildcards(p) {
		return equal(p)
	}
	return func(v string) bool { return matches(p, v) }
}

func likeARN(p string) comparison { return func(v string) bool { return arnMatches(p, v) } }

func boolean(text string) comparison {
	if !strings.EqualFold(text, "true") && !strings.EqualFold(text, "false") {
		return nil
	}
	return equalFold(text)
}

// binary decodes the policy's base64. The request's value is not encoded.
func binary(text string) comparison {
	b, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil
	}
	return equal(string(b))
}

func numeric(holds func(order int) bool) func(string) comparison {
	return func(text string) comparison {
		limit, ok := number(text)
		if !ok {
			return nil
		}
		return func(v string) bool {
			n, ok := number(v)
			return ok && holds(cmp.Compare(n, limit))
		}
	}
}

// maxNumber is the maximum length of a number or date.
const maxNumber = 64

// number parses an integer or decimal number. It rejects Go's other formats, such as hexadecimal, infinity and NaN.
func number(s string) (float64, bool) {
	if s == "" || len(s) > maxNumber || strings.Trim(s, "0123456789+-.eE") != "" {
		return 0, false
	}
	n, err := strconv.ParseFloat(s, 64)
	return n, err == nil
}

func date(holds func(order int) bool) func(string) comparison {
	return func(text string) comparison {
		limit, ok := instant(text)
		if !ok {
			return nil
		}
		return func(v string) bool {
			t, ok := instant(v)
			return ok && holds(t.Compare(limit))
		}
	}
}

// dates are the formats of W3C's "Date and Time Formats", a profile of ISO 8601, except the year alone. A date without a time zone is in
// UTC.
var dates = []string{
	"2006-01-02T15:04:05Z07:00", "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", "2006-01-02T15:04", "2006-01-02", "2006-01",
}

// instant parses a date in W3C format or in seconds since 1970. AWS's policy simulator reads four digits as seconds, not as a year.
func instant(s string) (time.Time, bool) {
	if len(s) > maxNumber {
		return time.Time{}, false
	}
	for _, layout := range dates {
		if t, err := time.Parse(layout, s); err == nil {
			return t, true
		}
	}
	if n, ok := number(s); ok && n >= -maxEpoch && n <= maxEpoch {
		seconds := int64(n)
		return time.Unix(seconds, int64((n-float64(seconds))*1e9)), true
	}
	return time.Time{}, false
}

// maxEpoch is the last second of the year 9999.
const maxEpoch = 253402300799

// address parses a CIDR range or a single address.
func address(text string) comparison {
	prefix, err := netip.ParsePrefix(text)
	if err != nil {
		one, err := netip.ParseAddr(text)
		if err != nil {
			return nil
		}
		prefix = netip.PrefixFrom(one, one.BitLen())
	}
	return func(v string) bool {
		a, err := netip.ParseAddr(v)
		return err == nil && prefix.Contains(a.Unmap())
	}
}
