package sqlstore

import (
	"context"
	"database/sql/driver"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/arn"
	"keyward/internal/services/kms/keys"
)

// grantTable only permits, so lists and authorisation can leave out a grant without a valid proof.
var grantTable = describe(layout{name: "kms_grant", key: 4}, func(g *keys.Grant) []field {
	return []field{
		{"account", &g.Scope.Account}, {"region", &g.Scope.Region}, {"key_id", &g.KeyID}, {"id", &g.ID}, {"name", &g.Name},
		{"grantee_arn", &g.Grantee.ARN}, {"grantee", (*handleColumn)(&g.Grantee)}, {"retiring_arn", &g.Retiring.ARN}, {"retiring", (*handleColumn)(&g.Retiring)},
		{"issuer", &g.Issuer}, {"fingerprint", &g.Fingerprint}, {"created_ms", asMillis(&g.Created)}, {"terms", (*termsColumn)(g)},
	}
})

// grantsTo has no LIMIT, because SQLite compiles a prepared statement again for each execution if LIMIT is a parameter. Without the index, it
// would scan all grants of the key.
var grantsTo = grantTable.by("account, region, key_id, grantee", ` ORDER BY id`).using("kms_grant_grantee")

const ofKey = ` WHERE account = ? AND region = ? AND key_id = ?`

// grantTerms are the fields of a grant that no query searches for, stored as JSON.
type grantTerms struct {
	Operations      []types.GrantOperation `json:"operations"`
	Equals          map[string]string      `json:"equals,omitzero"`
	Subset          map[string]string      `json:"subset,omitzero"`
	SourceARN       string                 `json:"sourceArn,omitzero"`
	RetiringService bool                   `json:"retiringService,omitzero"`
	NeedsIAM        bool                   `json:"needsIam,omitzero"`
}

func (s *kmsStore) Grant(ctx context.Context, scope arn.Scope, keyID, id string) (*keys.Grant, error) {
	return grantTable.by("account, region, key_id, id", "").one(ctx, s.db.read, scope.Account, scope.Region, keyID, id)
}

func (s *kmsStore) Grants(ctx context.Context, scope arn.Scope, keyID string, f keys.GrantFilter, limit int) ([]keys.Grant, error) {
	if f == (keys.GrantFilter{Grantee: f.Grantee}) && f.Grantee != "" && limit == keys.AllGrants {
		return byValue(grantsTo.proved(ctx, s.db.read, scope.Account, scope.Region, keyID, f.Grantee))
	}
	q, args := listGrants(f)
	return byValue(q.page(ctx, s.db.read, limit, append([]any{scope.Account, scope.Region, keyID}, args...)...))
}

// listGrants returns the query for a page of a key's grants, and the arguments between the key's and the limit.
func listGrants(f keys.GrantFilter) (q query[keys.Grant], args []any) {
	columns := "account, region, key_id"
	if f.ID != "" {
		columns, args = columns+", id", append(args, f.ID)
	}
	if f.Grantee != "" {
		columns, args = columns+", grantee", append(args, f.Grantee)
	}
	if q = grantTable.by(columns, ` AND id > ? ORDER BY id LIMIT ?`); f.Grantee != "" {
		q = q.using("kms_grant_grantee")
	}
	return q, append(args, f.After)
}

func (s *kmsStore) RetirableGrants(ctx context.Context, region, retiring, after string, limit int) ([]keys.Grant, error) {
	// SQLite can use the partial index only with the condition retiring <> ''.
	q := grantTable.by("region, retiring", ` AND retiring <> '' AND id > ? ORDER BY id LIMIT ?`)
	return byValue(q.page(ctx, s.db.read, limit, region, retiring, after))
}

func (t kmsTx) CountGrants(scope arn.Scope, keyID string) (n int, err error) {
	err = t.tx.QueryRowContext(t.ctx, `SELECT coalesce(max(grants), 0) FROM kms_grant_count`+ofKey,
		scope.Account, scope.Region, keyID).Scan(&n)
	return n, err
}

func (t kmsTx) SameGrant(scope arn.Scope, keyID, fingerprint string) (id string, err error) {
	g, err := grantTable.by("account, region, key_id, fingerprint", ` AND fingerprint <> ''`).one(t.ctx, t, scope.Account, scope.Region, keyID, fingerprint)
	if err != nil {
		return "", err
	}
	return g.ID, nil
}

func (t kmsTx) InsertGrant(g *keys.Grant) error {
	if err := grantTable.insert(t.transaction, g); err != nil {
		return err
	}
	return t.exec(`INSERT INTO kms_grant_count (account, region, key_id, grants) VALUES (?, ?, ?, 1)
		ON CONFLICT (account, region, key_id) DO UPDATE SET grants = kms_grant_count.grants + 1`, g.Scope.Account, g.Scope.Region, g.KeyID)
}

func (t kmsTx) DeleteGrant(scope arn.Scope, keyID, id string) error {
	err := t.modify(`DELETE FROM kms_grant`+ofKey+` AND id = ?`, scope.Account, scope.Region, keyID, id)
	if err != nil {
		return err
	}
	return t.exec(`UPDATE kms_grant_count SET grants = grants - 1`+ofKey, scope.Account, scope.Region, keyID)
}

// handleColumn stores Party.Handle. It is read after the ARN.
type handleColumn keys.Party

// Value implements driver.Valuer.
func (p *handleColumn) Value() (driver.Value, error) { return keys.Party(*p).Handle(), nil }

// Scan implements sql.Scanner.
func (p *handleColumn) Scan(v any) error {
	err := assign(&p.ID, v)
	if p.ID == p.ARN {
		p.ID = ""
	}
	return err
}

// termsColumn stores the grantTerms of a grant.
type termsColumn keys.Grant

// Value implements driver.Valuer.
func (g *termsColumn) Value() (driver.Value, error) {
	return asJSON(&grantTerms{g.Operations, g.Equals, g.Subset, g.SourceARN, g.RetiringService, g.NeedsIAM}).Value()
}

// Scan implements sql.Scanner.
func (g *termsColumn) Scan(v any) error {
	var terms grantTerms
	err := asJSON(&terms).Scan(v)
	g.Operations, g.Equals, g.Subset = terms.Operations, terms.Equals, terms.Subset
	g.SourceARN, g.RetiringService, g.NeedsIAM = terms.SourceARN, terms.RetiringService, terms.NeedsIAM
	return err
}
