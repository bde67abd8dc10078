package sqlstore

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"

	"keyward/internal/services/kms/keys"
)

// FoundKey is a key whose row may be damaged.
type FoundKey struct {
	*keys.Key
	Readable bool // otherwise Key lacks some columns
	Proved   bool // the row has a valid proof, or needs none
}

// EachKey calls visit with the keys of all accounts and Regions that have an ID, or with all keys for "".
func (db *DB) EachKey(ctx context.Context, id string, visit func(FoundKey)) error {
	visitAll := func(v verifier, rows []row) (err error) {
		for _, r := range rows {
			k := FoundKey{Key: new(keys.Key)}
			k.Proved, _, err = v.judge(keyTable.layout, r)
			if err != nil {
				return err
			}
			k.Readable = keyTable.decode(r, k.Key) == nil && !k.Incomplete
			visit(k)
		}
		return nil
	}
	if id == "" {
		return db.walk(ctx, keyTable.layout, false, visitAll)
	}
	v := db.newVerifier(ctx)
	rows, err := keyTable.read(ctx, db.read, keyTable.selectSQL(v.demands())+` WHERE id = ?`, id)
	if err != nil {
		return err
	}
	return visitAll(v, rows)
}

// unmarshalKnown refuses unknown names, because a flipped bit in a name would hide its value.
func unmarshalKnown(text []byte, v any) error {
	if !json.Valid(text) { // a Decoder ignores what follows the value
		return errors.New("invalid JSON")
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	return d.Decode(v)
}
