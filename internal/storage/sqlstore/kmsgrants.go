package sqlstore

import (
	"context"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/arn"
	"keyward/internal/services/kms/keys"
)

const (
	grantColumns = `account, region, key_id, id, name, grantee, grantee_arn, retiring, retiring_arn, issuer, fingerprint, created_ms, terms`
	selectGrants = `SELECT ` + grantColumns + ` FROM kms_grant`
	ofKey        = ` WHERE account = ? AND region = ? AND key_id = ?`
	// byGrantee precedes ofKey in queries for a grantee. Without it SQLite would scan all grants of the key.
	byGrantee = ` INDEXED BY kms_grant_grantee`
	// grantsTo has no LIMIT, because SQLite compiles a prepared statement again for each execution if LIMIT is a parameter.
	grantsTo = selectGrants + byGrantee + ofKey + ` AND grantee = ? ORDER BY id`
)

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
	g, err := scanGrant(s.db.read.QueryRowContext(ctx, selectGrants+ofKey+` AND id = ?`, scope.Account, scope.Region, keyID, id))
	if err != nil {
		return nil, asNotFound(err)
	}
	return &g, nil
}

func (s *kmsStore) Grants(ctx context.Context, scope arn.Scope, keyID string, f keys.GrantFilter, limit int) ([]keys.Grant, error) {
	if f == (keys.GrantFilter{Grantee: f.Grantee}) && f.Grantee != "" {
		return s.grantsTo(ctx, scope, keyID, f.Grantee, limit)
	}
	query, args := listGrants(f)
	args = append([]any{scope.Account, scope.Region, keyID}, append(args, limit)...)
	rows, err := s.db.read.QueryContext(ctx, query, args...)
	return collect(rows, err, scanGrant)
}

// listGrants returns the query for a page of a key's grants, and the arguments between the key's and the limit.
func listGrants(f keys.GrantFilter) (query string, args []any) {
	from, where := selectGrants, ofKey+` AND id > ?`
	args = []any{f.After}
	if f.ID != "" {
		where, args = where+` AND id = ?`, append(args, f.ID)
	}
	if f.Grantee != "" {
		from, where, args = from+byGrantee, where+` AND grantee = ?`, append(args, f.Grantee)
	}
	return from + where + ` ORDER BY id LIMIT ?`, args
}

// grantsTo returns a principal's grants for a key. API calls need them if the cache lacks them, so the query is prepared.
func (s *kmsStore) grantsTo(ctx context.Context, scope arn.Scope, keyID, grantee string, limit int) ([]keys.Grant, error) {
	ctx = s.db.read.limited(ctx, grantsTo)
	stmt, err := s.grants.on(ctx, s.db.read, grantsTo)
	if err != nil {
		return nil, err
	}
	rows, err := stmt.QueryContext(ctx, scope.Account, scope.Region, keyID, grantee)
	all, err := collect(rows, err, scanGrant)
	return all[:min(len(all), limit)], err
}

func (s *kmsStore) RetirableGrants(ctx context.Context, region, retiring, after string, limit int) ([]keys.Grant, error) {
	// SQLite can use the partial index only with the condition retiring <> ''.
	rows, err := s.db.read.QueryContext(ctx,
		selectGrants+` WHERE region = ? AND retiring = ? AND retiring <> '' AND id > ? ORDER BY id LIMIT ?`, region, retiring, after, limit)
	return collect(rows, err, scanGrant)
}

func (t kmsTx) CountGrants(scope arn.Scope, keyID string) (n int, err error) {
	err = t.tx.QueryRowContext(t.ctx, `SELECT coalesce(max(grants), 0) FROM kms_grant_count`+ofKey,
		scope.Account, scope.Region, keyID).Scan(&n)
	return n, err
}

func (t kmsTx) SameGrant(scope arn.Scope, keyID, fingerprint string) (id string, err error) {
	err = t.tx.QueryRowContext(t.ctx, `SELECT id FROM kms_grant`+ofKey+` AND fingerprint = ? AND fingerprint <> ''`,
		scope.Account, scope.Region, keyID, fingerprint).Scan(&id)
	return id, asNotFound(err)
}

func (t kmsTx) InsertGrant(g *keys.Grant) error {
	retiring := ""
	if g.Retiring != (keys.Party{}) {
		retiring = g.Retiring.Handle()
	}
	err := t.insert(`INSERT INTO kms_grant (`+grantColumns+`) VALUES (?,?,?,?,?,?,?,?,?,?,?,?,?)`,
		g.Scope.Account, g.Scope.Region, g.KeyID, g.ID, g.Name, g.Grantee.Handle(), g.Grantee.ARN, retiring, g.Retiring.ARN, g.Issuer,
		g.Fingerprint, millis(g.Created), asJSON(&grantTerms{g.Operations, g.Equals, g.Subset, g.SourceARN, g.RetiringService, g.NeedsIAM}))
	if err != nil {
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

func scanGrant(row scanner) (g keys.Grant, err error) {
	var created int64
	var terms grantTerms
	err = row.Scan(&g.Scope.Account, &g.Scope.Region, &g.KeyID, &g.ID, &g.Name, &g.Grantee.ID, &g.Grantee.ARN, &g.Retiring.ID,
		&g.Retiring.ARN, &g.Issuer, &g.Fingerprint, &created, asJSON(&terms))
	if err != nil {
		return g, fmt.Errorf("reading a grant: %w", err)
	}
	// For a party without an ID, the ID column has the ARN.
	for _, p := range []*keys.Party{&g.Grantee, &g.Retiring} {
		if p.ID == p.ARN {
			p.ID = ""
		}
	}
	g.Created, g.Operations, g.Equals, g.Subset = fromMillis(created), terms.Operations, terms.Equals, terms.Subset
	g.SourceARN, g.RetiringService, g.NeedsIAM = terms.SourceARN, terms.RetiringService, terms.NeedsIAM
	return g, nil
}
