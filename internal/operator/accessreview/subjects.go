package accessreview

import (
	"context"
	"maps"
	"slices"
	"strings"

	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/services/kms/keys"
)

// Everyone is the subject for the accounts that a report does not list separately.
const Everyone = "*"

// Key is the review of one key.
type Key struct {
	*Review
	key   *keys.Snapshot
	owner *account

	// Subjects has the sorted names of all who may have access. A name is Everyone, an ARN, or the unique
	// ID by which the policy names a principal of another account. The ARN of another account's root user
	// stands for that account.
	Subjects []string

	singledOut map[string]bool // the subjects that the policy names
	federated  []string        // the federated users among the subjects
}

// Key finds the subjects of a key.
func (r *Review) Key(ctx context.Context, key *keys.Snapshot) (*Key, error) {
	owner, err := r.account(ctx, key.Scope.Account)
	if err != nil {
		return nil, err
	}
	principals, err := r.access.PolicyPrincipals(ctx, key)
	if err != nil {
		return nil, err
	}
	subjects, err := r.access.Grantees(ctx, key)
	if err != nil {
		return nil, err
	}

	k := &Key{Review: r, key: key, owner: owner, singledOut: map[string]bool{}}
	for _, name := range append(principals, namedInConditions(key.Compiled.Document)...) {
		if arn.IsAccount(name) {
			name = arn.Root(name)
		} else if entity := owner.byID[name]; entity != nil {
			name = entity.ARN()
		}
		k.singledOut[name] = true
		subjects[name] = true
	}

	for _, name := range slices.Sorted(maps.Keys(subjects)) {
		if account, _, ok := federatedUser(name); ok {
			k.federated = append(k.federated, name)
			subjects[arn.Root(account)] = true // any user of that account may be its creator
		}
	}

	k.Subjects = slices.AppendSeq(slices.Clone(owner.names), maps.Keys(subjects))
	slices.Sort(k.Subjects)
	k.Subjects = slices.Compact(k.Subjects)
	return k, nil
}

// namedInConditions returns the accounts and principals that conditions on the caller specify. For a
// pattern, it returns the account, unless that has wildcards too.
func namedInConditions(d *policy.Document) (names []string) {
	for _, statement := range d.Statements {
		for _, condition := range statement.Conditions {
			key := strings.ToLower(condition.Key)
			if key != principalARN && !isAccountKey(key) {
				continue
			}

			for _, value := range condition.Values {
				parsed, err := arn.Parse(value)
				switch {
				case arn.IsAccount(value):
					names = append(names, value)
				case err != nil || !arn.IsAccount(parsed.Account):
				case strings.ContainsAny(value, "*?$"):
					names = append(names, parsed.Account)
				default:
					names = append(names, value)
				}
			}
		}
	}
	return names
}

// IsForeign reports whether a subject is outside the key's account.
func (k *Key) IsForeign(subject string) bool {
	parsed, err := arn.Parse(subject)
	return err != nil || parsed.Account != k.key.Scope.Account
}

// federatedUser splits the ARN of a federated user.
func federatedUser(subject string) (account, name string, ok bool) {
	parsed, err := arn.Parse(subject)
	name, ok = strings.CutPrefix(parsed.Resource, "federated-user/")
	return parsed.Account, name, ok && err == nil && parsed.Service == "sts"
}

const principalARN = "aws:principalarn"

func isAccountKey(key string) bool {
	return key == "kms:calleraccount" || key == "aws:principalaccount"
}

// excludes implements policy.Principal.Excludes for unnamed callers of other accounts. They are neither
// in the key's account, nor among the subjects that the policy names.
func (k *Key) excludes(ofAnyAccount bool) func(key, text string, whole bool) bool {
	beginsWithListedAccount := func(text string) bool {
		id := text[:min(len(text), len(k.key.Scope.Account))]
		return ofAnyAccount && (id == k.key.Scope.Account || k.singledOut[arn.Root(id)])
	}

	return func(key, text string, whole bool) bool {
		switch {
		case isAccountKey(key):
			return whole && !arn.IsAccount(text) || beginsWithListedAccount(text)

		case key == "aws:userid":
			id, _, _ := strings.Cut(text, ":")
			return k.owner.byID[id] != nil || beginsWithListedAccount(text)

		case key == principalARN:
			parts := strings.SplitN(text, ":", 5)
			_, _, federated := federatedUser(text)
			return whole && k.singledOut[text] && !federated ||
				len(parts) == 5 && beginsWithListedAccount(parts[4])

		default:
			return false
		}
	}
}
