package sqlstore

import (
	"crypto/sha256"
	"database/sql/driver"

	"keyward/internal/services/identity"
)

var accountTable = describe(layout{name: "account", key: 1}, func(a *identity.Account) []field {
	return []field{{"id", &a.ID}, {"name", &a.Name}, {"created_ms", asMillis(&a.Created)}}
})

type accountAlias struct{ account, alias string }

var accountAliasTable = describe(layout{name: "account_alias", key: 1}, func(a *accountAlias) []field {
	return []field{{"account", &a.account}, {"alias", &a.alias}}
})

var entityTable = describe(layout{name: "iam_entity", key: 1}, func(e *identity.Entity) []field {
	return []field{
		{"id", &e.ID}, {"account", &e.Account}, {"kind", &e.Kind}, {"name", &e.Name}, {"version", &e.Version}, {"path", &e.Path},
		{"created_ms", asMillis(&e.Created)}, {"boundary", &e.Boundary}, {"attached", asJSON(&e.Attached)}, {"inline", asJSON(&e.Inline)},
		{"groups", asJSON(&e.Groups)}, {"tags", asJSON(&e.Tags)}, {"role", asJSON(&e.Role)},
	}
})

var policyTable = describe(layout{name: "iam_policy", key: 1}, func(p *identity.ManagedPolicy) []field {
	return []field{
		{"id", &p.ID}, {"account", &p.Account}, {"name", &p.Name}, {"version", &p.Version}, {"path", &p.Path}, {"description", &p.Description},
		{"created_ms", asMillis(&p.Created)}, {"updated_ms", asMillis(&p.Updated)}, {"in_effect", &p.Default}, {"versions", asJSON(&p.Versions)},
		{"next", &p.Next}, {"tags", asJSON(&p.Tags)},
	}
})

var providerTable = describe(layout{name: "iam_provider", key: 2, sealed: []string{"client_secret"}}, func(p *identity.Provider) []field {
	return []field{
		{"account", &p.Account}, {"url", &p.URL}, {"version", &p.Version}, {"plain", &p.Plain}, {"clients", asJSON(&p.Clients)},
		{"thumbprints", asJSON(&p.Thumbprints)}, {"created_ms", asMillis(&p.Created)}, {"tags", asJSON(&p.Tags)}, {"authorities", &p.Authorities},
		{"confined", &p.Confined}, {"registration", asJSON(&p.Registration)}, {"client_secret", &p.SealedSecret},
	}
}).then(func(p *identity.Provider, _ verifier, _ row) error {
	if len(p.SealedSecret) == 0 {
		p.SealedSecret = nil
	}
	return nil
})

var profileTable = describe(layout{name: "iam_instance_profile", key: 1}, func(p *identity.InstanceProfile) []field {
	return []field{
		{"id", &p.ID}, {"account", &p.Account}, {"name", &p.Name}, {"version", &p.Version}, {"path", &p.Path},
		{"created_ms", asMillis(&p.Created)}, {"role_id", &p.RoleID}, {"tags", asJSON(&p.Tags)},
	}
})

var revocationTable = describe(layout{name: "iam_revocation", key: 4}, func(r *identity.Revocation) []field {
	return []field{
		{"account", &r.Account}, {"name", &r.Name}, {"target", &r.Target}, {"person", &r.Person},
		{"created_ms", asMillis(&r.Created)}, {"until_ms", asMillis(&r.Until)}, {"barred", &r.Barred},
	}
})

var accessKeyTable = describe(
	layout{name: "access_key", key: 1, exempt: []string{"used_ms", "used_service", "used_region"}, sealed: []string{"sealed_secret"}},
	func(k *identity.AccessKey) []field {
		return []field{
			{"id", &k.AccessKeyID}, {"account", &k.Account}, {"principal_id", &k.PrincipalID}, {"status", &k.Status},
			{"sealed_secret", &k.SealedSecret}, {"created_ms", asMillis(&k.Created)},
			{"used_ms", asMillis(&k.LastUsed.Time)}, {"used_service", &k.LastUsed.Service}, {"used_region", &k.LastUsed.Region},
		}
	})

var sessionTable = describe(layout{name: "session", key: 1, sealed: []string{"sealed_secret"}}, func(s *identity.Session) []field {
	return []field{
		{"id", &s.AccessKeyID}, {"account", &s.Account}, {"principal_id", &s.PrincipalID}, {"sealed_secret", &s.SealedSecret},
		{"token_hash", &s.TokenHash}, {"created_ms", asMillis(&s.Created)}, {"expires_ms", asMillis(&s.Expires)}, {"facts", asJSON(&s.SessionFacts)},
	}
})

var signInTable = describe(layout{name: "sign_in", key: 1, sealed: []string{"sealed"}}, func(s *identity.SignIn) []field {
	return []field{
		{"id", &s.ID}, {"person", (*personColumn)(&s.Holder)}, {"holder", asJSON(&s.Holder)}, {"role_id", &s.RoleID},
		{"expires_ms", asMillis(&s.Expires)}, {"sealed", &s.Sealed},
	}
})

// personColumn stores a hash of a holder's provider and subject for queries. A subject may be too long for an index.
type personColumn identity.Holder

// Value implements driver.Valuer.
func (h *personColumn) Value() (driver.Value, error) {
	hash := sha256.Sum256([]byte(h.Provider + " " + h.Subject))
	return hash[:], nil
}

// Scan implements sql.Scanner.
func (*personColumn) Scan(any) error { return nil }
