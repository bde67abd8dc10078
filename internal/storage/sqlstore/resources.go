package sqlstore

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"fmt"
	"slices"
)

// Resource summarises a key, an identity or another resource, so that two databases can be compared.
type Resource struct {
	Kind, Name string
	Note       string // helps people to recognise it; may be empty
	State      string // empty if the kind has none
	Parts      []Part // the same names for all resources of a kind
}

// Part is a property of a Resource.
type Part struct {
	Name string
	Hash [sha256.Size]byte
}

// The Kind of KMS keys, and the name of the Part that identifies their current key material.
const (
	KeyResource  = "key"
	MaterialPart = "key material"
)

// resourceKind has a query that selects Resource.Name, Note and State, and then the parts. It uses only columns that all releases have.
type resourceKind struct {
	name, query string
	parts       []string
}

const (
	kmsARN = `'arn:aws:kms:' || region || ':' || account || ':'`
	iamARN = `'arn:aws:iam::' || account || ':'`
)

var resourceKinds = []resourceKind{
	{KeyResource, `SELECT ` + kmsARN + ` || 'key/' || id,
		(SELECT coalesce(min(a.name), '') FROM kms_alias a WHERE a.account = k.account AND a.region = k.region AND a.key_id = k.id),
		state, policy, tags, description, material_id FROM kms_key k`, []string{"policy", "tags", "description", MaterialPart}},
	{"alias", `SELECT ` + kmsARN + ` || name, '', key_id FROM kms_alias`, nil},
	{"grant", `SELECT id || ' of ' || ` + kmsARN + ` || 'key/' || key_id, name, '' FROM kms_grant`, nil},
	{"key store", `SELECT id, name, '', name, cluster_id FROM key_store`, []string{"name", "cluster"}},
	{"cluster", `SELECT id, '', '' FROM cluster`, nil},
	{"account", `SELECT id, name, '' FROM account`, nil},
	{"access key", `SELECT id, 'account ' || account, status FROM access_key`, nil},
	{"identity", `SELECT ` + iamARN + ` || kind || path || name, '', '', id, attached, inline, boundary, groups, tags, role FROM iam_entity`,
		[]string{"ID", "attached policies", "inline policies", "boundary", "groups", "tags", "role settings"}},
	{"policy", `SELECT ` + iamARN + ` || 'policy' || path || name, '', '', in_effect, versions FROM iam_policy`, []string{"default version", "versions"}},
	{"identity provider", `SELECT url || ' of account ' || account, '', '', clients, thumbprints FROM iam_provider`, []string{"clients", "thumbprints"}},
}

// revocationKind is missing in the databases of releases up to 0.4.0. It leaves out the subjects that belong to a person's name.
var revocationKind = resourceKind{"revocation", `SELECT 'of ' || CASE WHEN person = '' THEN target WHEN target = '' THEN person ELSE person || ' at ' || target END
	|| ' in account ' || account, coalesce((SELECT e.name FROM iam_entity e WHERE e.id = r.target), ''),
	CASE WHEN barred <> 0 THEN 'barred' WHEN person <> '' THEN 'readmitted' ELSE '' END, until_ms FROM iam_revocation r WHERE name = person`, []string{"time"}}

// registrationKind is missing there, too. It leaves out the secret, whose sealed form changes with each rotation of the root key.
var registrationKind = resourceKind{"sign-in client", `SELECT 'at ' || url, '', '', registration FROM iam_provider WHERE registration <> 'null'`, []string{"address or ID"}}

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
	return db.resourcesOf(ctx, kinds)
}

func (k resourceKind) scan(row scanner) (Resource, error) {
	r := Resource{Kind: k.name}
	values := make([]sql.RawBytes, len(k.parts))
	into := []any{&r.Name, &r.Note, &r.State}
	for i := range values {
		into = append(into, &values[i])
	}
	err := row.Scan(into...)
	for i, name := range k.parts {
		r.Parts = append(r.Parts, Part{name, sha256.Sum256(values[i])})
	}
	return r, err
}
