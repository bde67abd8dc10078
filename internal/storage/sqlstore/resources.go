package sqlstore

import (
	"context"
	"fmt"
	"slices"
	"time"
	"unique"
)

// Resource summarises a key, an identity or another resource, so that two databases can be compared.
type Resource struct {
	Kind, Name string
	Note       string    // helps people to recognise it; may be empty
	State      string    // empty if the kind has none
	Created    time.Time // zero if it is unknown
	Version    int64     // grows with each change; 0 if the kind has none
	Parts      []Part    // the same names for all resources of a kind
}

// Part is a property of a Resource. Its value is the stored text, which is never a secret.
type Part struct{ Name, Value string }

// Part returns the value of a part, or "" if the kind has no such part.
func (r *Resource) Part(name string) string {
	for _, part := range r.Parts {
		if part.Name == name {
			return part.Value
		}
	}
	return ""
}

func (r *Resource) String() string {
	if r.Note == "" {
		return r.Kind + " " + r.Name
	}
	return r.Kind + " " + r.Name + " (" + r.Note + ")"
}

// The values of Resource.Kind.
const (
	KeyResource          = "key"
	AliasResource        = "alias"
	GrantResource        = "grant"
	KeyStoreResource     = "key store"
	ClusterResource      = "cluster"
	AccountResource      = "account"
	AccessKeyResource    = "access key"
	IdentityResource     = "identity"
	PolicyResource       = "policy"
	ProviderResource     = "identity provider"
	RevocationResource   = "revocation"
	SignInClientResource = "sign-in client"
	IssuerCAResource     = "issuer CA"
	EnclaveRootsResource = "enclave roots"
	ReplacementResource  = "secrets"
	GuardrailResource    = "guardrail"
	TargetResource       = "organization" // its root, or one of its accounts
)

// MaterialPart is the name of the Part that identifies a KMS key's current key material.
const MaterialPart = "key material"

// resourceKind has a query that selects Resource.Name, Note, State, Created and Version, and then the parts. It uses only columns that all releases have.
type resourceKind struct {
	name, query string
	parts       []string
}

const (
	kmsARN = `'arn:aws:kms:' || region || ':' || account || ':'`
	iamARN = `'arn:aws:iam::' || account || ':'`

	accessKeyOwner = `coalesce((SELECT e.kind || e.path || e.name FROM iam_entity e WHERE e.id = k.principal_id), 'root')`
)

var resourceKinds = []resourceKind{
	{KeyResource, `SELECT ` + kmsARN + ` || 'key/' || id,
		(SELECT coalesce(min(a.name), '') FROM kms_alias a WHERE a.account = k.account AND a.region = k.region AND a.key_id = k.id),
		state, created_ms, version, policy, tags, description, material_id FROM kms_key k`, []string{"policy", "tags", "description", MaterialPart}},
	{AliasResource, `SELECT ` + kmsARN + ` || name, '', key_id, created_ms, updated_ms FROM kms_alias`, nil},
	{GrantResource, `SELECT id || ' of ' || ` + kmsARN + ` || 'key/' || key_id, CASE WHEN name = '' THEN grantee_arn ELSE name END,
		'', created_ms, 0 FROM kms_grant`, nil},
	{KeyStoreResource, `SELECT id, name, state, created_ms, version, name, cluster_id FROM key_store`, []string{"name", "cluster"}},
	{ClusterResource, `SELECT id, '', '', 0, 0 FROM cluster`, nil},
	{AccountResource, `SELECT id, name, '', created_ms, 0 FROM account`, nil},
	{AccessKeyResource, `SELECT id, ` + accessKeyOwner + ` || ' in account ' || account, status, created_ms, 0 FROM access_key k`, nil},
	{IdentityResource, `SELECT ` + iamARN + ` || kind || path || name, '', '', created_ms, version,
		id, attached, inline, boundary, groups, tags, role FROM iam_entity`,
		[]string{"ID", "attached policies", "inline policies", "boundary", "groups", "tags", "role settings"}},
	{PolicyResource, `SELECT ` + iamARN + ` || 'policy' || path || name, '', '', created_ms, version, in_effect, versions FROM iam_policy`,
		[]string{"default version", "versions"}},
	{ProviderResource, `SELECT url || ' of account ' || account, '', '', created_ms, version, clients, thumbprints FROM iam_provider`,
		[]string{"clients", "thumbprints"}},
	settingKind(EnclaveRootsResource, "enclave roots", "certificates"),
	settingKind(ReplacementResource, ReplacementSetting, "replacement"),
}

func settingKind(kind, setting, part string) resourceKind {
	query := `SELECT 'of the installation', '', '', 0, 0, value FROM setting WHERE name = '` + setting + `'`
	return resourceKind{kind, query, []string{part}}
}

// revocationKind is missing in the databases of releases up to 0.4.0. It leaves out the subjects that belong to a person's name.
var revocationKind = resourceKind{RevocationResource, `SELECT 'of ' || CASE WHEN person = '' THEN target WHEN target = '' THEN person ELSE person || ' at ' || target END
	|| ' in account ' || account, coalesce((SELECT e.name FROM iam_entity e WHERE e.id = r.target), ''),
	CASE WHEN barred <> 0 THEN 'barred' WHEN person <> '' THEN 'readmitted' ELSE '' END, created_ms, until_ms, until_ms
	FROM iam_revocation r WHERE name = person`, []string{"time"}}

// registrationKind is missing there, too. It leaves out the secret, whose sealed form changes with each rotation of the root key.
var registrationKind = resourceKind{SignInClientResource, `SELECT 'at ' || url, '', '', 0, version, registration
	FROM iam_provider WHERE registration <> 'null'`, []string{"address or ID"}}

// issuerKind is missing there, too.
var issuerKind = resourceKind{IssuerCAResource, `SELECT 'of ' || url || ' in account ' || account, '', '', 0, version, authorities
	FROM iam_provider WHERE authorities <> ''`, []string{"certificates"}}

// Resources returns the resources that decide who can use which key.
func (db *DB) Resources(ctx context.Context) (all []Resource, err error) {
	kinds, schema := resourceKinds, 0
	if err := db.read.QueryRowContext(ctx, `SELECT max(version_id) FROM goose_db_version`).Scan(&schema); err != nil {
		return nil, fmt.Errorf("reading the database's schema: %w", err)
	}
	if schema >= db.dialect.Revocations {
		kinds = append(slices.Clip(kinds), revocationKind)
	}
	if schema >= db.dialect.Registrations {
		kinds = append(kinds, registrationKind)
	}
	if schema >= db.dialect.Issuers {
		kinds = append(kinds, issuerKind)
	}
	if schema >= guardrailMigration {
		kinds = append(kinds, guardrailKinds...)
	}
	return db.resourcesOf(ctx, kinds)
}

func (k resourceKind) scan(row scanner) (Resource, error) {
	r := Resource{Kind: k.name}
	values := make([]string, len(k.parts))
	into := []any{&r.Name, &r.Note, &r.State, asMillis(&r.Created), &r.Version}
	for i := range values {
		into = append(into, &values[i])
	}
	err := row.Scan(into...)
	for i, name := range k.parts {
		r.Parts = append(r.Parts, Part{name, unique.Make(values[i]).Value()}) // most keys have the same policy
	}
	return r, err
}
