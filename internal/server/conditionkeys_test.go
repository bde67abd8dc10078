//go:build long

package server

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"keyward/internal/api/policy"
	"keyward/internal/keywardtest/must"
)

// beyondReference matches the pairs of action and condition key that keyward supplies although the reference does not list them.
var beyondReference = regexp.MustCompile(`^(` + strings.Join([]string{
	// The AWS KMS Developer Guide has most of these.
	`kms:\w+ kms:(CallerAccount|CustomerMasterKeySpec|CustomerMasterKeyUsage)`,
	`kms:(Get|Put)KeyPolicy kms:PolicyName`,
	`kms:ReplicateKey kms:BypassPolicyLockoutSafetyCheck`,
	// The reference lacks these actions.
	`kms:(En|De)capsulate (aws:ResourceTag/a|kms:(KeyOrigin|KeySpec|KeyUsage|MultiRegion|MultiRegionKeyType|RequestAlias|ResourceAliases))`,
	// All actions of one request have the same keys.
	`sts:(SetSourceIdentity|TagSession) (aws:RequestTag/a|aws:TagKeys|sts:(ExternalId|RoleSessionName|SourceIdentity|TransitiveTagKeys))`,
	// Stored policies may rely on these. docs/reference/compatibility.md names them.
	`iam:\w+ iam:(PermissionsBoundary|PolicyARN|ResourceTag/a)`,
	`cloudhsm:DeleteHsm aws:ResourceTag/a`,
}, "|") + `)$`)

// TestConditionKeys compares the condition keys of real calls with AWS's reference, and with the keys that keyward lists. With -v, it
// prints the pairs of action and key that are missing.
func TestConditionKeys(t *testing.T) {
	t.Parallel()
	p := newProber(t)
	reference, keys := readReference(t, p.issuer)
	p.watch(keys)
	for _, action := range p.actions() {
		if _, ok := reference[action]; !ok {
			t.Errorf("testdata/conditionkeys.txt lacks %s", action)
		}
	}
	supplied := map[string]bool{}
	missing := map[string][]string{} // actions by key
	var required, absent int
	for _, action := range slices.Sorted(maps.Keys(reference)) {
		found := p.keysOf(action)
		for _, key := range reference[action] {
			if required++; !slices.Contains(found, key) {
				absent++
				missing[key] = append(missing[key], action)
				checkMissing(t, action, key)
			}
		}
		for _, key := range found {
			supplied[key] = true
			global := strings.HasPrefix(key, "aws:") && slices.Contains(keys.other, key)
			inReference := slices.Contains(reference[action], key)
			if pair := action + " " + key; !global && !inReference && !beyondReference.MatchString(pair) {
				t.Errorf("AWS does not have %s", pair)
			}
			if w := warnings(action, key); inReference && w != nil {
				t.Errorf("%s has %s, but: %v", action, key, w)
			}
		}
	}
	var never []string
	for _, key := range keys.all {
		switch w := warnings("*", key); {
		case supplied[key] && w != nil:
			t.Errorf("calls have %s, but: %v", key, w)
		case !supplied[key]:
			never = append(never, key)
			checkMissing(t, "*", key)
		}
	}
	for key := range policy.ConditionKeys() {
		if !supplied[completed(key)] {
			t.Errorf("keyward lists %s, but no call has it", key)
		}
	}
	t.Logf("compared %d actions with %d keys: %d pairs. The reference has %d of them, of which %d are missing:",
		len(reference), len(keys.all), len(reference)*len(keys.all), required, absent)
	for _, key := range slices.Sorted(maps.Keys(missing)) {
		t.Logf("%s (%d): %s", key, len(missing[key]), strings.Join(missing[key], " "))
	}
	t.Logf("no call has these %d keys: %s", len(never), strings.Join(never, " "))
}

// checkMissing checks that users learn of a key that an action lacks.
func checkMissing(t *testing.T, action, key string) {
	t.Helper()
	// AWS sets these only for calls by its services, and for a Recipient that keyward refuses.
	unreachable := key == "kms:ViaService" || strings.Contains(key, "NitroTPM")
	if strings.HasPrefix(action, "kms:") && !unreachable {
		t.Errorf("%s lacks %s", action, key)
	}
	if warnings(action, key) == nil {
		t.Errorf("%s lacks %s, but a policy with it gets no warning", action, key)
	}
	manual := string(must.Get(os.ReadFile("../../docs/reference/compatibility.md")))
	_, section, _ := strings.Cut(manual, "### Condition keys\n")
	section, _, _ = strings.Cut(section, "\n#")
	named := slices.ContainsFunc(strings.Split(section, "`"), func(name string) bool {
		begin, open := strings.CutSuffix(name, "…")
		return name == key || open && strings.HasPrefix(key, begin)
	})
	if !named {
		t.Errorf("%s lacks %s, but docs/reference/compatibility.md does not name it", action, key)
	}
}

func warnings(action, key string) []policy.Finding {
	return policy.FindingsIn(policy.Identity, fmt.Sprintf(
		`{"Version":"2012-10-17","Statement":{"Effect":"Deny","Action":%q,"Resource":"*","Condition":{"Null":{%q:"false"}}}}`, action, key))
}

// candidates are the keys that are looked for in each call.
type candidates struct{ all, other []string }

// readReference returns the keys of each action, and all keys that AWS or keyward lists.
func readReference(t *testing.T, issuer string) (reference map[string][]string, keys candidates) {
	text := must.Value(os.ReadFile("testdata/conditionkeys.txt"))(t)
	reference = map[string][]string{}
	for line := range strings.Lines(strings.ReplaceAll(string(text), "ISSUER", issuer)) {
		if words := strings.Fields(line); len(words) > 0 && words[0] != "#" {
			reference[words[0]] = words[1:]
			keys.all = append(keys.all, words[1:]...)
		}
	}
	keys.other = reference["other"]
	delete(reference, "other")
	for key := range policy.ConditionKeys() {
		keys.all = append(keys.all, completed(key))
	}
	slices.Sort(keys.all)
	keys.all = slices.Compact(keys.all)
	return reference, keys
}

// completed completes a key that is a prefix, as the calls of the prober do.
func completed(key string) string {
	switch {
	case key == "kms:RecipientAttestation:":
		return key + "PCR31"
	case strings.HasSuffix(key, ":"), strings.HasSuffix(key, "/"):
		return key + "a"
	default:
		return key
	}
}
