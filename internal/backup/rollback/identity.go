package rollback

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"keyward/internal/base/arn"
	"keyward/internal/services/identity"
	"keyward/internal/storage/sqlstore"
)

// judge has the context that decides whether a difference withdraws access.
type judge struct {
	// These find the resources of the other data that a difference refers to.
	byName map[string]*sqlstore.Resource // keys and managed policies
	byID   map[string]*sqlstore.Resource // identities
	groups map[string]*sqlstore.Resource // see groupKey

	guardrails map[string]string // their newest documents, by ID
	attached   map[string]bool   // the IDs of the guardrails that the other data enforces

	// documents are the backup's distinct policies, in lower case.
	documents map[string]bool
	mentioned map[string]bool // results of mentions
}

func newJudge(before, after []sqlstore.Resource) *judge {
	j := &judge{
		byName:    make(map[string]*sqlstore.Resource),
		byID:      make(map[string]*sqlstore.Resource),
		groups:    make(map[string]*sqlstore.Resource),
		documents: make(map[string]bool),
		mentioned: make(map[string]bool),
	}
	j.addGuardrails(before, after)

	for _, r := range before {
		for _, part := range []string{"policy", "inline policies", "role settings", "versions"} {
			j.documents[strings.ToLower(r.Part(part))] = true
		}
	}

	for i := range after {
		switch r := &after[i]; r.Kind {
		case sqlstore.KeyResource, sqlstore.PolicyResource:
			j.byName[r.Name] = r
		case sqlstore.IdentityResource:
			j.byID[r.Part("ID")] = r
			if strings.Contains(r.Name, ":group/") {
				j.groups[groupKey(r, r.Name[strings.LastIndex(r.Name, "/")+1:])] = r
			}
		}
	}
	return j
}

// groupKey identifies a group in the account of an identity.
func groupKey(member *sqlstore.Resource, group string) string {
	parsed, _ := arn.Parse(member.Name)
	return parsed.Account + "/" + strings.ToLower(group)
}

// mentions reports whether any policy in the backup may depend on a condition key.
func (j *judge) mentions(key string) bool {
	key = strings.ToLower(key)
	if found, known := j.mentioned[key]; known {
		return found
	}

	j.mentioned[key] = false
	for document := range j.documents {
		if strings.Contains(document, key) {
			j.mentioned[key] = true
			break
		}
	}
	return j.mentioned[key]
}

func (j *judge) identityChanges(before, after *sqlstore.Resource) (changes []string) {
	if after == nil || after.Part("ID") != before.Part("ID") {
		if after = j.byID[before.Part("ID")]; after == nil { // or it was only renamed
			return []string{deleted}
		}
	}

	for _, policy := range removed(before, after, "attached policies") {
		changes = append(changes, "policy "+policy+" was detached")
	}
	for _, policy := range removed(after, before, "attached policies") {
		changes = append(changes, when(j.policyDenies(policy), "policy "+policy+" with a Deny was attached")...)
	}
	for _, group := range removed(before, after, "groups") {
		changes = append(changes, "removed from group "+group)
	}
	for _, group := range removed(after, before, "groups") {
		denies := j.groupDenies(j.groups[groupKey(after, group)])
		changes = append(changes, when(denies, "added to group "+group+" with a Deny")...)
	}

	boundary := after.Part("boundary")
	return slices.Concat(
		changes,
		when(restrictsAll(inlinePolicies(before), inlinePolicies(after)), "its inline policies were restricted"),
		when(restricts(trustPolicy(before), trustPolicy(after)), "its trust policy was restricted"),
		when(boundary != "" && boundary != before.Part("boundary"), "permissions boundary "+boundary+" was set"),
		j.tagChanges(identityTags(before), identityTags(after)),
	)
}

// policyDenies takes an ARN. AWS's managed policies are not stored, and contain no Deny.
func (j *judge) policyDenies(name string) bool {
	policy := j.byName[name]
	return policy != nil && restricts("", documentOf(policy))
}

func (j *judge) groupDenies(group *sqlstore.Resource) bool {
	return group != nil && (restrictsAll(nil, inlinePolicies(group)) ||
		slices.ContainsFunc(decode[[]string](group, "attached policies"), j.policyDenies))
}

// tagChanges returns the changed tags that a condition or a variable names, as in aws:PrincipalTag/team.
func (j *judge) tagChanges(before, after map[string]string) (changes []string) {
	all := maps.Clone(before)
	maps.Copy(all, after)

	for _, key := range slices.Sorted(maps.Keys(all)) {
		old, had := before[key]
		current, has := after[key]
		if (old != current || had != has) && j.mentions("Tag/"+key) {
			changes = append(changes, "tag "+key+" was changed, and policies depend on it")
		}
	}
	return changes
}

func keyTags(key *sqlstore.Resource) map[string]string {
	tags := make(map[string]string)
	for _, pair := range decode[[][2]string](key, "tags") {
		tags[pair[0]] = pair[1]
	}
	return tags
}

func identityTags(r *sqlstore.Resource) map[string]string {
	tags := make(map[string]string)
	for _, tag := range decode[[]identity.Tag](r, "tags") {
		tags[tag.Key] = tag.Value
	}
	return tags
}

func inlinePolicies(r *sqlstore.Resource) (documents []string) {
	for _, inline := range decode[[]identity.Inline](r, "inline policies") {
		documents = append(documents, inline.Document)
	}
	return documents
}

func trustPolicy(r *sqlstore.Resource) string {
	return decode[identity.RoleFacts](r, "role settings").Trust
}

// documentOf returns the default version of a managed policy.
func documentOf(policy *sqlstore.Resource) (document string) {
	for _, version := range decode[[]identity.PolicyVersion](policy, "versions") {
		if version.ID == policy.Part("default version") {
			document = version.Document
		}
	}
	return cmp.Or(document, policy.Part("versions")) // a corrupted one cannot be parsed, so its change counts
}
