package seed

import (
	"slices"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
)

// Foresee returns what an installation may refuse in the key policies of the file: principals that the file does not create, and policies
// that lock out the administrator. It needs no installation, so these are only warnings. Seeder.Check decides. The keys are taken
// to belong to usualAccount, unless their policy suggests another.
func (f *File) Foresee(usualAccount string) (found []Mistake) {
	for i := range f.Keys {
		k := &f.Keys[i]
		p, err := policy.Compile(policy.Resource, "", []byte(k.Policy), nil)
		if err != nil {
			continue // the key has no policy
		}
		account, lockout := likelyOwner(p, usualAccount)
		if lockout != nil {
			found = append(found, mistake(k.line("policy"), "policy: %s", lockout))
		}
		known := append(f.principals(account), "*", account, arn.Root(account), arn.User(account, "admin"))
		for n, statement := range p.Document.Statements {
			for _, name := range statement.Principals.AWS {
				if a, err := arn.Parse(name); err == nil && a.Partition != arn.Partition {
					found = append(found, mistake(k.line("policy"), "policy: %s", p.Document.AbsentPrincipal(n, name)))
				} else if !slices.Contains(known, name) {
					found = append(found, mistake(k.line("policy"), "policy: the file does not create the principal "+
						"%s, so it must already exist in the installation", name))
				}
			}
		}
	}
	return found
}

// likelyOwner returns the first account whose administrator could change the policy. If there is none, it returns usualAccount and the reason.
func likelyOwner(p *policy.Policy, usualAccount string) (string, *policy.Finding) {
	lockout := func(account string) *policy.Finding {
		admin := policy.Principal{Caller: policy.Caller{Type: policy.TypeUser, ARN: arn.User(account, "admin"), Account: account}}
		return policy.Lockout(p, &policy.Request{Principal: &admin, Resource: "*", Context: operation.Keys{}})
	}
	why := lockout(usualAccount)
	if why == nil {
		return usualAccount, nil
	}
	for _, statement := range p.Document.Statements {
		for _, account := range statement.Principals.AWS {
			if a, err := arn.Parse(account); err == nil {
				account = a.Account
			}
			if arn.IsAccount(account) && lockout(account) == nil {
				return account, nil
			}
		}
	}
	return usualAccount, why
}
