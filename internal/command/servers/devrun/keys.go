package devrun

import (
	"reflect"
	"slices"
	"strings"

	"keyward/internal/api/audit"
	"keyward/internal/api/wire"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/keys"
)

const kmsSource = "kms.amazonaws.com"

// keyMembers are the members of KMS's events that name a key.
var keyMembers = []string{"keyId", "sourceKeyId", "destinationKeyId", "targetKeyId"}

// keyReference is a key or alias as a request has named it.
type keyReference struct {
	name   string    // a key ID, or a name that begins with "alias/"
	scope  arn.Scope // of the ARN, or else of the caller
	region string    // of the request
}

// failedReferences returns the keys of a KMS request that may have failed because one is absent.
func failedReferences(o wire.Outcome) []keyReference {
	denied := fault.Is(o.Err, "AccessDeniedException")
	if o.Event == nil || o.Event.Source != kmsSource ||
		!denied && !fault.Is(o.Err, "NotFoundException") {
		return nil
	}

	caller := scopeOf(o.Event)
	var references []keyReference
	for _, name := range requestTexts(o.Event, keyMembers...) {
		switch reference := parseReference(name, caller); {
		case denied && reference.scope == caller: // KMS hides only the keys of others
		case strings.HasPrefix(reference.name, "alias/aws/"): // KMS creates these on demand
		default:
			references = append(references, reference)
		}
	}
	return references
}

func parseReference(name string, caller arn.Scope) keyReference {
	reference := keyReference{name: name, scope: caller, region: caller.Region}

	a, err := arn.Parse(name)
	if err == nil && a.Service == "kms" && a.Region != "" && arn.IsAccount(a.Account) {
		reference.name = strings.TrimPrefix(a.Resource, keys.KeyPrefix)
		reference.scope = a.Scope()
	}
	return reference
}

// createdKeys has the scopes in which each key ID and alias has ever existed. A test that deletes
// an alias, or creates it after a failed lookup, does not lack it.
type createdKeys map[string][]arn.Scope

// add records the keys and the alias of a successful request.
func (c createdKeys) add(e *audit.Event) {
	names := requestTexts(e, "aliasName")
	for _, resource := range e.Resources {
		if resource.Type == keys.ResourceType {
			names = append(names, resource.ARN)
		}
	}

	for _, name := range names {
		key := parseReference(name, scopeOf(e))
		if !slices.Contains(c[key.name], key.scope) {
			c[key.name] = append(c[key.name], key.scope)
		}
	}
}

// resolves reports whether a request has looked for a key in the right place.
func (c createdKeys) resolves(r keyReference) bool {
	return r.region == r.scope.Region && slices.Contains(c[r.name], r.scope)
}

func scopeOf(e *audit.Event) arn.Scope {
	return arn.Scope{Account: e.Caller.Account, Region: e.Region}
}

// requestTexts returns the values of those request members that are present.
func requestTexts(e *audit.Event, names ...string) []string {
	var texts []string
	for _, member := range e.Request {
		if !slices.Contains(names, member.Name) {
			continue
		}

		// Enumerations have their own string types.
		if value := reflect.Indirect(reflect.ValueOf(member.Value)); value.Kind() == reflect.String {
			texts = append(texts, value.String())
		}
	}
	return texts
}
