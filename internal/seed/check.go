package seed

import (
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/policy"
	"keyward/internal/services/kms/catalog"
	"keyward/internal/services/kms/keyspec"
)

// check returns the mistakes that concern several fields. It skips rules for users and keys that have a wrong field.
func (f *File) check() (found []Mistake) {
	seen := uses{}
	for i := range f.Users {
		u := &f.Users[i]
		if u.wrong {
			continue
		}
		found = append(found, seen.once(u.line("name"), "user", strings.ToLower(u.Name))...)
		if u.AccessKey.ID != "" {
			found = append(found, seen.once(u.AccessKey.line("id"), "access key", u.AccessKey.ID)...)
		}
		if strings.HasPrefix(u.AccessKey.ID, "ASIA") {
			found = append(found, mistake(u.AccessKey.line("id"), "id: access key IDs that begin with ASIA are "+
				"temporary; write a different ID, such as AKIAEXAMPLEAPP000001"))
		}
		found = append(found, f.checkPolicy(u.line("policy"), u.Policy, maxUserPolicy, policy.Identity)...)
	}
	found = append(found, f.checkRoles(seen)...)
	found = append(found, f.checkGuardrails(seen)...)
	for _, s := range f.KeyStores {
		if s.wrong {
			continue
		}
		found = append(found, seen.once(s.line("name"), "key store", s.Name)...)
	}
	for i := range f.Keys {
		k := &f.Keys[i]
		if k.wrong {
			continue
		}
		if k.has("id") {
			found = append(found, seen.once(k.line("id"), "key", k.ID)...)
		} else if len(k.Aliases) == 0 {
			found = append(found, mistake(k.line(""), "keys: a key needs an alias or an ID; write aliases: [alias/NAME], or id: and a UUID"))
		}
		for _, region := range k.regions() {
			for _, alias := range k.Aliases {
				found = append(found, seen.once(k.line("aliases"), "alias", strings.TrimSuffix(alias+" in "+region, " in "))...)
			}
		}
		found = append(found, k.check()...)
		found = append(found, f.checkPolicy(k.line("policy"), k.Policy, maxKeyPolicy, policy.Resource)...)
		for _, name := range slices.Sorted(maps.Keys(k.Tags)) {
			if err := catalog.CheckTagCharacters(name, k.Tags[name]); err != nil {
				f.warnings = append(f.warnings, mistake(k.line("tags"), "tags: %v; KMS rejects this tag, "+
					"so it is kept only on keys that already have it", err))
			}
		}
		if k.dropIneffective() {
			f.warnings = append(f.warnings, mistake(k.line("policy"),
				"a key policy has a statement without Action or Resource; it has no effect and is left out, "+
					"because KMS has rejected such statements since August 2025"))
		}
	}
	return found
}

func (f *File) checkRoles(seen uses) (found []Mistake) {
	for _, r := range f.Roles {
		if r.wrong || r.Name == "" {
			continue
		}
		if strings.HasPrefix(r.Name, "AWSServiceRoleFor") {
			found = append(found, mistake(r.line("name"), "name: names that begin with AWSServiceRoleFor are reserved for AWS; write another name"))
		}
		found = append(found, seen.once(r.line("name"), "role", strings.ToLower(r.Name))...)
		found = append(found, f.checkPolicy(r.line("trust"), r.Trust, maxTrustPolicy, policy.Trust)...)
		found = append(found, f.checkPolicy(r.line("policy"), r.Policy, maxRolePolicy, policy.Identity)...)
	}
	return found
}

// uses has the lines of names that must be unique.
type uses map[string]int

func (u uses) once(line int, kind, name string) []Mistake {
	if first := u[kind+name]; first > 0 {
		return []Mistake{mistake(line, "%s %s is already defined on line %d; write a different value, or remove one of them", kind, name, first)}
	}
	u[kind+name] = line
	return nil
}

// regions returns the Regions of a key and its replicas. The first is empty for the installation's Region.
func (k *Key) regions() []string { return append([]string{k.Region}, k.Replicas...) }

// multiRegion reports whether the key is a multi-Region key. Until a key has an ID, its replicas decide.
func (k *Key) multiRegion() bool {
	return strings.HasPrefix(k.ID, "mrk-") || k.ID == "" && len(k.Replicas) > 0
}

// check completes k with defaults and returns its mistakes: at most one for each field.
func (k *Key) check() (found []Mistake) {
	if k.Spec == "" {
		k.Spec = types.KeySpecSymmetricDefault
	}
	found = append(found, k.checkUsage()...)
	if rule := k.brokenRule(); rule.Text != "" {
		found = append(found, rule)
	}
	if len(found) == 0 && !k.Material.Empty() {
		if _, err := k.material(); err != nil {
			found = append(found, mistake(k.line("material"), "material: %v", err))
		}
	}
	for name := range k.Tags {
		if name == "" || utf8.RuneCountInString(name) > 128 || strings.HasPrefix(strings.ToLower(name), "aws:") {
			found = append(found, mistake(k.line("tags"), "tags: %q is not a valid tag key; "+
				"write 1 to 128 characters that do not begin with aws:", name))
		}
	}
	for _, alias := range k.Aliases {
		if strings.HasPrefix(alias, "alias/aws/") {
			found = append(found, mistake(k.line("aliases"), "aliases: names that begin with alias/aws/ are reserved for AWS; write another name"))
		}
	}
	return found
}

// checkUsage chooses the usage if the key spec has only one.
func (k *Key) checkUsage() []Mistake {
	spec, _ := keyspec.Of(k.Spec) // decoding has checked it
	usages := usagesOf(spec)
	switch {
	case k.Usage == "" && len(usages) == 1:
		k.Usage = types.KeyUsageType(usages[0])
	case k.Usage == "":
		return []Mistake{mistake(k.line("spec"), "usage is missing: key spec %s supports several usages; write usage: and %s", k.Spec, oneOf(usages))}
	case !spec.Has(k.Usage):
		return []Mistake{mistake(k.line("usage"), "usage: key spec %s does not support usage %s; write %s", k.Spec, k.Usage, oneOf(usages))}
	}
	return nil
}

func usagesOf(spec *keyspec.Spec) (names []string) {
	for _, u := range spec.Usages() {
		names = append(names, string(u))
	}
	return names
}

// brokenRule returns the first combination of fields that no key can have.
func (k *Key) brokenRule() Mistake {
	symmetric := k.Spec == types.KeySpecSymmetricDefault
	rotates := k.RotationDays != nil && *k.RotationDays != 0
	for _, rule := range []struct {
		broken bool
		field  string
		text   string
	}{
		{k.KeyStore != "" && !symmetric, "spec", "key stores support only symmetric keys; remove spec, or keyStore"},
		{k.KeyStore != "" && k.ID == "" && k.multiRegion(), "replicas", "key stores do not support multi-Region keys; " +
			"remove replicas, or keyStore"},
		{k.KeyStore != "" && k.multiRegion(), "id", "key stores do not support multi-Region keys; write a UUID, or remove keyStore"},
		{k.KeyStore != "" && k.Region != "", "region", "key stores are in the installation's Region; remove region"},
		{k.KeyStore != "" && k.Origin != "", "origin", "the key store's HSMs generate the key material; remove origin"},
		{k.KeyStore != "" && !k.Material.Empty(), "material", "the key store's HSMs generate the key material; " +
			"remove material, or keyStore"},
		{len(k.Replicas) > 0 && !k.multiRegion(), "replicas", "only multi-Region keys have replicas; write an id of mrk- and 32 hex digits, or remove replicas"},
		{rotates && *k.RotationDays < 90, "rotationDays", "the rotation period must be 90 to 2560 days; " +
			"write a number in that range, or 0 to turn rotation off"},
		{rotates && (!symmetric || k.KeyStore != "" || k.Origin == types.OriginTypeExternal), "rotationDays",
			"automatic rotation requires a symmetric encryption key that is not imported or in a custom key store; " +
				"remove rotationDays"},
	} {
		if rule.broken {
			return mistake(k.line(rule.field), "%s: %s", rule.field, rule.text)
		}
	}
	return Mistake{}
}

// checkPolicy returns the mistake in a policy, which may be empty. What can never match in a valid one is a warning.
func (f *File) checkPolicy(line int, document Document, limit int, kind policy.Kind) []Mistake {
	if document == "" {
		return nil
	}
	if size := policy.Size(string(document)); size > limit {
		return []Mistake{mistake(line, "policy: it has %d characters without whitespace; write at most %d", size, limit)}
	}
	parse := policy.Parse
	switch kind {
	case policy.Identity:
		parse = policy.ParseIdentity
	case policy.Trust:
		parse = policy.ParseTrust
	}
	d, err := parse([]byte(document))
	if err == nil && kind == policy.Trust {
		err = d.CheckSharedIssuers()
	}
	if err != nil {
		return []Mistake{mistake(line, "%s; write a policy in the AWS policy language", strings.TrimSuffix(err.Error(), "."))}
	}
	for _, one := range d.Findings(kind) {
		f.warnings = append(f.warnings, mistake(line, "policy: %s", one))
	}
	return nil
}

// dropIneffective removes statements without Action or Resource from the key policy and reports whether there were any. Earlier releases
// accepted them. If no statement would be left, the policy stays as it is.
func (k *Key) dropIneffective() bool {
	d, err := policy.Parse([]byte(k.Policy))
	if err != nil || d.CheckElements() == nil {
		return false
	}
	effective := slices.DeleteFunc(d.Statements, func(s policy.Statement) bool { return len(s.Actions) == 0 || len(s.Resources) == 0 })
	if d.Statements = effective; len(effective) > 0 {
		k.Policy = Document(d.JSON())
	}
	return true
}

// AWS's limits of policies, as counted by policy.Size.
const (
	maxKeyPolicy   = 32_768
	maxUserPolicy  = 2048
	maxRolePolicy  = 10_240
	maxTrustPolicy = 2048
)
