package sqlstore

import (
	"context"
	"crypto/hmac"
	"encoding/binary"
	"fmt"
	"slices"

	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
)

// Whoever can write to the database must not be able to make keyward act on a record. So each row that permits, directs or destroys has a proof
// under the root key, which also says whether proofs are demanded (rootkey.Ring.ProvenFrom). A proof does not show that its row is the newest
// one, nor that no row is missing. Key material never depends on a proof.

// provedText returns what the proof of a row covers. It leaves out values that are 0 or empty, so that a new column changes no proof.
func (l *layout) provedText(values []any) []byte {
	text := appendValue(make([]byte, 0, 2048), l.name)
	for i, value := range values {
		if !isEmpty(value) && !slices.Contains(l.exempt, l.columns[i]) {
			text = appendValue(appendValue(text, l.columns[i]), value)
		}
	}
	return text
}

func isEmpty(value any) bool {
	if bytes, ok := value.([]byte); ok {
		return len(bytes) == 0
	}
	return value == "" || value == int64(0)
}

// appendValue appends a stored value with its type and length.
func appendValue(text []byte, value any) []byte {
	switch v := value.(type) {
	case int64:
		return binary.BigEndian.AppendUint64(append(text, 'i'), uint64(v))
	case string:
		return append(binary.BigEndian.AppendUint64(append(text, 'b'), uint64(len(v))), v...)
	case []byte:
		return append(binary.BigEndian.AppendUint64(append(text, 'b'), uint64(len(v))), v...)
	default: // keyward stores no other type
		return append(text, '?')
	}
}

// needsProof reports whether a row has a proof.
func (l *layout) needsProof(values []any) bool {
	return l != manifestTable.layout && !(l == settingTable.layout && isExemptSetting(fmt.Sprint(values[0])))
}

// protect returns the row to store: the current secret of the root key covers its sealed values, and proves it.
func (t transaction) protect(l *layout, values []any) (r row, err error) {
	r = row{values: values, proof: []byte{}}
	protected := l.needsProof(values) || l.hasSealed(values)
	if t.db.root == nil || !protected {
		return r, nil
	}
	by, err := t.currentSecret()
	if err == nil {
		r.values, err = l.mapSealed(values, func(sealed []byte) ([]byte, error) { return t.db.root.Cover(sealed, by) })
	}
	if err == nil && t.ctx.Value(withoutProofs{}) == nil {
		r.proof, err = t.db.root.Prove(by.Number, l.provedText(r.values))
	}
	return r, err
}

// Keys of contexts.
type (
	withoutChecks struct{}
	withoutProofs struct{}
)

// WithoutChecks returns a context in which reads accept rows without a valid proof. Records that were read in it must never be stored.
func WithoutChecks(ctx context.Context) context.Context {
	return context.WithValue(ctx, withoutChecks{}, true)
}

// WithChecks reverses WithoutChecks.
func WithChecks(ctx context.Context) context.Context {
	return context.WithValue(ctx, withoutChecks{}, nil)
}

// WithoutProofs returns a context in which changes write rows without proofs. It is for repairs of records that had none.
func WithoutProofs(ctx context.Context) context.Context {
	return context.WithValue(ctx, withoutProofs{}, true)
}

// verifier verifies rows. It must be made before they are read, because a rotation may finish while a reader is paused.
type verifier struct {
	db   *DB
	from int // rootkey.Ring.ProvenFrom
}

func (db *DB) newVerifier(ctx context.Context) verifier {
	if db.root == nil || ctx.Value(withoutChecks{}) != nil {
		return verifier{db: db}
	}
	return verifier{db, db.root.ProvenFrom()}
}

func (v verifier) demands() bool { return v.from > 0 }

// judge reports whether a row has a proof that counts or needs none, and otherwise whether it has an older one.
func (v verifier) judge(l *layout, r row) (valid, older bool, err error) {
	if !v.demands() || !l.needsProof(r.values) {
		return true, false, nil
	}
	number, err := v.db.root.Prover(r.proof, l.provedText(r.values))
	return number >= v.from, 0 < number && number < v.from, err
}

// require returns a *fault.IntegrityError for a row without a valid proof, and reports the row.
// A rebuildable setting counts as absent instead.
func (v verifier) require(l *layout, r row) error {
	if valid, _, err := v.judge(l, r); valid || err != nil {
		return err
	}
	if l.isRebuildable(r) {
		return fault.ErrNotFound
	}
	return v.reject(l, r)
}

// reject reports a corrupted row, and returns its *fault.IntegrityError.
func (v verifier) reject(l *layout, r row) error {
	name := l.nameOf(r)
	v.db.refused(name)
	return &fault.IntegrityError{Records: []fault.Record{name.record()}}
}

// OnRefusal makes reads call report for each row or message without a valid proof. Call it before the database is used.
func (db *DB) OnRefusal(report func(RowName)) { db.refused = report }

// Messages are the rows through which nodes talk to each other. They name a process, and mean nothing after its end. So no rotation has to renew
// their proofs, which are under the first secret.

// ProveMessage returns the proof of a message. Its parts are int64, string or []byte, and the first one names its kind.
func (db *DB) ProveMessage(parts ...any) []byte {
	if db.root == nil {
		return []byte{}
	}
	proof, _ := db.root.Prove(rootkey.FirstSecret.Number, messageText(parts)) // every ring has that secret
	return proof
}

// HasProof reports whether a message has a valid proof, or needs none. table and key name its row for OnRefusal.
func (db *DB) HasProof(table, key string, proof []byte, parts ...any) bool {
	if !db.DemandsProofs() || hmac.Equal(proof, db.ProveMessage(parts...)) {
		return true
	}
	db.refused(RowName{Table: table, Key: []string{key}, Message: true})
	return false
}

func messageText(parts []any) []byte {
	text := appendValue(nil, "message") // no table has this name
	for _, part := range parts {
		text = appendValue(text, part)
	}
	return text
}

// DemandsProofs reports whether rows without a valid proof are refused.
func (db *DB) DemandsProofs() bool { return db.root != nil && db.root.ProvenFrom() > 0 }
