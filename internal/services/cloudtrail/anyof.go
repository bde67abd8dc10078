package cloudtrail

import (
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
)

// Keys that only Filter.AnyOf accepts. Their values ignore case, and have no terms in the index.
const (
	// KeyRoleName matches the calls of all sessions of a role. Unless the filter has another
	// condition, Find reads every event, up to its limit for a page.
	KeyRoleName types.LookupAttributeKey = "keyward:RoleName"
	// KeyChangeName matches the event name of a change. Find reads only segments with changes.
	KeyChangeName types.LookupAttributeKey = "keyward:ChangeName"
)

// anyOf is a condition that a record meets if it has one of the attributes.
type anyOf []attribute

func newAnyOf(all []types.LookupAttribute) (c anyOf) {
	for _, a := range all {
		c = append(c, attribute{a.AttributeKey, *a.AttributeValue})
	}
	return c
}

func (c anyOf) matches(f *facts) bool {
	return slices.ContainsFunc(c, func(a attribute) bool { return a.matches(f) })
}

func (c anyOf) mayMatch(record []byte) bool {
	return slices.ContainsFunc(c, func(a attribute) bool { return a.mayMatch(record) })
}

// rarity is that of the most frequent attribute.
func (c anyOf) rarity() (most int) {
	for _, a := range c {
		most = max(most, a.rarity())
	}
	return most
}

// hasIssuer is in each record of a role's session.
var hasIssuer = []byte(`"sessionIssuer":`)

// roleName returns the name of the role whose session made the call, or "".
func (f *facts) roleName() string {
	if !strings.Contains(f.principal, ":role/") {
		return ""
	}
	return f.principal[strings.LastIndexByte(f.principal, '/')+1:]
}
