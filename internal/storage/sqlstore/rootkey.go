package sqlstore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/sealedsetting"
)

// After a rotation of the root key, one of its secrets covers all sealed values (rootkey.Ring). Each transaction that writes such a value reads
// which secret that is, and covers the value itself. So neither a paused node nor a cached record brings an old secret back.

// RotationSetting has the Rotation. It is missing before the first one.
const RotationSetting = "root key rotation"

// Rotation is the progress of the rotations of the root key.
type Rotation struct {
	Current  rootkey.SecretID `json:"current"`        // covers the values that are written
	Finished int              `json:"finished"`       // values under a secret with a lower number are refused
	Ended    time.Time        `json:"ended,omitzero"` // when Finished last grew
}

// UseRootKey makes the database cover sealed values, and write and verify proofs. Call it before the database is used. It returns
// rootkey.ErrLacksSecret if the root key does not fit the database.
func (db *DB) UseRootKey(ctx context.Context, root *rootkey.Ring) error {
	db.root = root
	return db.RepairRotation(ctx)
}

// RepairRotation rebuilds a corrupted or outdated RotationSetting, which blocks all changes.
func (db *DB) RepairRotation(ctx context.Context) error {
	r, err := db.Rotation(ctx)
	if err != nil {
		return err
	}
	root := db.root
	err = root.Require(r.Current)
	if errors.Is(err, rootkey.ErrLacksSecret) && db.isCorruptedRotation(ctx, r) {
		r = Rotation{Finished: rootkey.FirstSecret.Number}
	} else if err != nil || r.Current.Number >= root.ProvenFrom() {
		return err
	}
	if db.write == nil {
		return nil
	}
	r.Current = root.Newest() // the database is older than the root key, or has lost the setting
	return db.change(ctx, nil, func(t transaction) error { return t.putRotation(r) })
}

// Rotation returns the progress of the rotations of the root key.
func (db *DB) Rotation(ctx context.Context) (Rotation, error) { return readRotation(ctx, db.read) }

func readRotation(ctx context.Context, from queryer) (Rotation, error) {
	text := []byte("{}")
	if err := from.QueryRowContext(ctx, selectSetting, RotationSetting).Scan(&text); err != nil && !errors.Is(err, sql.ErrNoRows) {
		return Rotation{}, fmt.Errorf("reading the progress of the root key's rotation: %w", err)
	}
	return parseRotation(text), nil
}

// parseRotation treats a corrupted value as a missing one. The last rotation is then repeated,
// which rebuilds the setting.
func parseRotation(text []byte) Rotation {
	initial := Rotation{Current: rootkey.FirstSecret, Finished: rootkey.FirstSecret.Number}
	r := initial
	if json.Unmarshal(text, &r) != nil {
		return initial
	}
	r.Finished = min(r.Finished, r.Current.Number) // the setting has no proof, and a higher number would refuse every value for good
	return r
}

// currentSecret returns the secret that covers and proves the rows of the transaction.
func (t transaction) currentSecret() (rootkey.SecretID, error) {
	if t.secret.Number > 0 {
		return *t.secret, nil
	}
	r, err := readRotation(t.ctx, t)
	if err == nil {
		err = t.db.root.Require(r.Current)
	}
	if err == nil && r.Current.Number < t.verifies.from { // its proofs would not count, and the database may have lost the later secrets
		err = errors.New("the database has lost a root key rotation: if this persists, restart keyward")
	}
	if err == nil {
		*t.secret = r.Current
	}
	return r.Current, err
}

func (t transaction) putRotation(r Rotation) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	*t.secret = r.Current
	return t.putSetting(RotationSetting, text)
}

// A failover to a standby that lags takes back the last transactions, and the rotating process may not notice. If it went on, it would cover
// values with a secret that is no longer stored. So each of its transactions checks the step before it.

// requireSettings returns fault.ErrConflict unless the settings have these values.
func (t transaction) requireSettings(want map[string][]byte) error {
	for name, value := range want {
		stored, err := t.db.readSetting(t.ctx, t, name)
		if err != nil {
			return err
		}
		if !bytes.Equal(stored, value) {
			return fault.ErrConflict
		}
	}
	return nil
}

// requireCurrent returns the progress of the rotation to a secret, or an error if another secret is the current one.
func (t transaction) requireCurrent(id rootkey.SecretID) (Rotation, error) {
	r, err := readRotation(t.ctx, t)
	if err == nil && r.Current != id {
		err = fmt.Errorf("secret %d of the root key is no longer the database's current one", id.Number)
	}
	return r, err
}

// BeginRotation makes a secret the current one, unless it or a later one is already. The secret must be durable: in a file, or in the settings
// storedIn. If these have other values, it returns fault.ErrConflict. share becomes the manufacturer's share for new backups of clusters, because
// a thief of an old database has the earlier ones. Each cluster with HSMs is then due for a backup, so that its owner can delete the older ones.
// share is nil in a second round.
func (db *DB) BeginRotation(ctx context.Context, to rootkey.SecretID, storedIn map[string][]byte, share []byte) error {
	return db.change(ctx, nil, func(t transaction) error {
		r, err := readRotation(t.ctx, t)
		if err != nil || r.Current.Number >= to.Number {
			return err
		}
		if err := t.requireSettings(storedIn); err != nil {
			return err
		}
		r.Current = to
		if err := t.putRotation(r); err != nil || share == nil {
			return err
		}
		shares, err := db.readSetting(t.ctx, t, sealedsetting.ManufacturerShares)
		if errors.Is(err, fault.ErrNotFound) {
			return nil // the first backup creates one
		}
		if err != nil {
			return err
		}
		if err := t.putSetting(sealedsetting.ManufacturerShares, slices.Concat(share, shares)); err != nil {
			return err
		}
		return clusterTx{t}.requestBackups()
	})
}

func (db *DB) keepsProofs() bool { return db.root.Adopting() || db.DemandsProofs() }

// StoreSecondRound is ReplaceSetting for a root key that refuses the proofs from before a round. It returns fault.ErrConflict unless the
// database still has the end of that round.
func (db *DB) StoreSecondRound(ctx context.Context, first int, old, changed []byte) error {
	return db.change(ctx, nil, func(t transaction) error {
		if r, err := readRotation(ctx, t); err != nil || r.Finished < first {
			return cmp.Or(err, fault.ErrConflict)
		}
		return t.swapSetting(RootKeySetting, old, changed)
	})
}

// requestBackups makes a backup due for each activated cluster with HSMs.
func (t clusterTx) requestBackups() error {
	all, err := allClusters.proved(t.ctx, t)
	if err != nil {
		return err
	}
	for _, c := range all {
		if c.Serving() && len(c.Hsms) > 0 {
			c.BackupDue = true
			if err := t.Update(c); err != nil {
				return err
			}
		}
	}
	return t.Replaces(Uncached, ClusterStore)
}

// passSetting has a random name of the current pass over all rows. A database that still has it also has the covers of the earlier passes.
// Without one of these, the end of the rotation would make the database refuse a genuine value.
const passSetting = "root key rotation pass"

// FinishRotation covers all sealed values and renews all proofs with the current secret, while other changes go on. Then it stores that, with
// the event. After an interruption it skips the rows that are done.
func (db *DB) FinishRotation(ctx context.Context, event *audit.Event, current rootkey.SecretID) error {
	// Open transactions may have read the previous secret, and not have written their rows yet.
	if err := db.awaitTransactions(ctx, db.dialect.OpenTransactions); err != nil {
		return err
	}
	var pass []byte
	for again := true; again; { // until a pass finds nothing, because a failover may have taken back pages
		again, pass = false, []byte(rand.Text())
		if err := db.change(ctx, nil, func(t transaction) error { return t.storeSetting(passSetting, pass) }); err != nil {
			return err
		}
		for _, l := range append(db.allTables(), manifestTable.layout) {
			changed, err := db.renewTable(ctx, l, current)
			if err != nil {
				return fmt.Errorf("renewing the table %s: %w", l.name, err)
			}
			again = again || changed
		}
	}
	return db.change(ctx, event, func(t transaction) error {
		r, err := t.requireCurrent(current)
		if err != nil {
			return err
		}
		if current.Number > r.Finished {
			r.Finished, r.Ended = current.Number, time.Now().UTC()
		}
		if err := t.putRotation(r); err != nil {
			return err
		}
		if err := t.swap(`DELETE FROM setting WHERE name = ? AND value = ?`, passSetting, pass); err != nil {
			return fmt.Errorf("checking that no failover has taken back a part of the rotation: %w", err)
		}
		return nil
	})
}

// transactionPoll is the time between two checks for transactions that have not ended.
const transactionPoll = 50 * time.Millisecond

// awaitTransactions waits for the transactions that a query of the dialect selects now.
func (db *DB) awaitTransactions(ctx context.Context, query string) error {
	if query == "" {
		return nil
	}
	list := func() ([]string, error) {
		return queryAll(ctx, db.read, scanValue[string], query)
	}
	earlier, err := list()
	for err == nil && len(earlier) > 0 {
		if !delay.Sleep(ctx, transactionPoll) {
			return ctx.Err()
		}
		var open []string
		open, err = list()
		earlier = slices.DeleteFunc(earlier, func(id string) bool { return !slices.Contains(open, id) })
	}
	return err
}

// renewTable reports whether it found a row that needed a new cover or proof.
func (db *DB) renewTable(ctx context.Context, l *layout, by rootkey.SecretID) (changed bool, _ error) {
	if len(l.sealed) == 0 && !db.keepsProofs() {
		return false, nil
	}
	err := db.walk(ctx, l, true, func(v verifier, page []row) error {
		var changes [][]any
		for _, old := range page {
			next, err := v.renew(l, old, by)
			if err != nil {
				return fmt.Errorf("%v: %w", l.nameOf(old), err)
			}
			if !reflect.DeepEqual(next, old) {
				changes = append(changes, l.rewriteArgs(old, next))
			}
		}
		changed = changed || len(changes) > 0
		return db.storeCovered(ctx, by, l.rewriteSQL(), changes)
	})
	return changed, err
}

// renew returns a row under a new secret. Refused values stay as they are. All other sealed values are covered even if the row has no valid
// proof, because they would be refused after the rotation.
func (v verifier) renew(l *layout, old row, by rootkey.SecretID) (next row, err error) {
	root := v.db.root
	next = old
	next.values, err = l.mapSealed(old.values, func(sealed []byte) ([]byte, error) {
		if rootkey.IsOlder(sealed, old.oldest) {
			return sealed, nil
		}
		return root.Cover(sealed, by)
	})
	if err != nil || !l.needsProof(old.values) {
		return next, err
	}
	number := 0
	if root.Adopting() {
		number = by.Number
	} else if v.demands() {
		// An older proof keeps its secret, so that BadRow.Older can still distinguish the row from a forged row.
		if number, err = root.Prover(old.proof, l.provedText(old.values)); number >= v.from {
			number = by.Number
		}
	}
	if err == nil && number > 0 {
		next.proof, err = root.Prove(number, l.provedText(next.values))
	}
	return next, err
}

// storeCovered runs a statement with each list of arguments, in one transaction. Caches stay valid: a cover does not change what a value means.
func (db *DB) storeCovered(ctx context.Context, by rootkey.SecretID, statement string, each [][]any) error {
	if len(each) == 0 {
		return nil
	}
	return db.change(ctx, nil, func(t transaction) error {
		if _, err := t.requireCurrent(by); err != nil {
			return err
		}
		for _, args := range each {
			if err := t.exec(statement, args...); err != nil {
				return err
			}
		}
		return nil
	})
}
