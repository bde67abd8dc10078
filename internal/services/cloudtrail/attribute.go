package cloudtrail

import (
	"bytes"
	"encoding/hex"
	"hash/fnv"
	"slices"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
)

// attribute is a lookup attribute with its value. The zero value matches all records.
type attribute struct {
	key   types.LookupAttributeKey
	value string
}

// matches reports whether a record has the attribute. A KMS key matches by its key ID as well as by its ARN.
func (a attribute) matches(f *facts) bool {
	if slices.Contains(appendAttributes(make([]attribute, 0, usualAttributes), f), a) {
		return true
	}
	switch a.key {
	case types.LookupAttributeKeyResourceName:
		return slices.ContainsFunc(f.targets, wanted(a.value).finds)
	case types.LookupAttributeKeyResourceType:
		return slices.ContainsFunc(f.targets, func(t target) bool { return t.kind == a.value })
	case KeyRoleName:
		return strings.EqualFold(f.roleName(), a.value)
	case KeyChangeName:
		return !f.readOnly && strings.EqualFold(f.eventName, a.value)
	default:
		return a == attribute{}
	}
}

// terms returns the terms of which a segment has one if a record in it has the attribute.
func (a attribute) terms(scope arn.Scope) []int64 {
	all := []int64{a.termKey().term(scope)}
	switch a.key {
	case types.LookupAttributeKeyResourceType:
		return append(all, targeted(a.value).term(scope))
	case types.LookupAttributeKeyResourceName:
		t := wanted(a.value)
		for _, name := range mentionsOf(t) { // segments that releases up to 0.4.0 have packed or merged have no terms for targets before indexEarlier
			all = append(all, concerns(name).term(scope))
		}
		return append(all, targeted(t.name).term(scope))
	case KeyRoleName:
		return attribute{}.terms(scope)
	case KeyChangeName:
		return onlyChanges.terms(scope)
	default:
		return all
	}
}

// mayMatch reports whether a record can have the attribute, without decoding it. All values are in the text of a record, except for "root"
// and the targets of changes, but some of their characters may be encoded.
func (a attribute) mayMatch(record []byte) bool {
	if a.key == KeyRoleName {
		return bytes.Contains(record, hasIssuer)
	}
	if a.key == KeyChangeName {
		return !bytes.Contains(record, readsOnly)
	}
	if (a.key == types.LookupAttributeKeyResourceName || a.key == types.LookupAttributeKeyResourceType) && !bytes.Contains(record, readsOnly) {
		return true
	}
	for i := range len(a.value) {
		if !wordBytes[a.value[i]] && a.value[i] != ':' {
			return true
		}
	}
	return a.value == "root" || bytes.Contains(record, []byte(a.value))
}

// usualAttributes is the number of attributes of a call with one key.
const usualAttributes = 9

// appendAttributes appends the attributes that match a record, apart from its targets.
func appendAttributes(all []attribute, f *facts) []attribute {
	add := func(key types.LookupAttributeKey, value string) {
		if value != "" {
			all = append(all, attribute{key, value})
		}
	}
	add(types.LookupAttributeKeyEventId, f.eventID)
	add(types.LookupAttributeKeyEventName, f.eventName)
	add(types.LookupAttributeKeyReadOnly, strconv.FormatBool(f.readOnly))
	add(types.LookupAttributeKeyUsername, f.userName)
	add(types.LookupAttributeKeyEventSource, f.eventSource)
	add(types.LookupAttributeKeyAccessKeyId, f.accessKeyID)
	for _, r := range f.resources {
		add(types.LookupAttributeKeyResourceType, r.Type)
		add(types.LookupAttributeKeyResourceName, r.ARN)
		if _, id, ok := strings.Cut(r.ARN, ":key/"); ok {
			add(types.LookupAttributeKeyResourceName, id)
		}
	}
	return all
}

// term returns the number by which storage finds the segments with an attribute in a scope. Several attributes may have
// the same number, so the caller must check the records.
//
// The numbers are stored. Merging and pruning compute a segment's terms again to delete them, so an earlier release leaves behind the terms
// that it does not know. A kind of term cannot be dropped while nodes of an earlier release may search for it.
func (a attribute) term(scope arn.Scope) int64 {
	h := fnv.New64a()
	for _, part := range []string{scope.Account, scope.Region, string(a.key), a.value} {
		_, _ = h.Write([]byte(part)) // a hash does not fail
		_, _ = h.Write([]byte{0})
	}
	return int64(h.Sum64()) //nolint:gosec // all 64 bits are used, including the sign
}

// termKey returns the attribute whose term a segment has. Every record has a different event ID, so segments have no terms for them. Searches
// by ID use the term of all records in the scope.
func (a attribute) termKey() attribute {
	if a.key == types.LookupAttributeKeyEventId {
		return attribute{}
	}
	return a
}

// appendIDPrefix appends the part of an event ID that segments keep in their list. It appends nothing if the ID is invalid or has the time of
// the event.
func appendIDPrefix(b []byte, eventID string) []byte {
	if _, ok := audit.IDTime(eventID); ok {
		return b
	}
	var digits [2 * idPrefixSize]byte // the first half of a UUID
	n := 0
	for i := 0; i < len(eventID) && n < len(digits); i++ {
		if eventID[i] != '-' {
			digits[n] = eventID[i]
			n++
		}
	}
	prefix, err := hex.AppendDecode(b, digits[:n])
	if err != nil || n < len(digits) {
		return b
	}
	return prefix
}
