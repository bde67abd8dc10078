package sqlstore

import (
	"bytes"
	"database/sql/driver"
	"encoding/json"
	"fmt"
	"regexp"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/services/kms/keys"
)

// keyDetails are the fields of a key that no query searches for, stored as JSON. Times are in milliseconds, as in columns.
type keyDetails struct {
	PendingWindow int               `json:"pendingWindow,omitzero"`
	Settles       int64             `json:"settles,omitzero"`
	Settled       types.KeyState    `json:"settled,omitzero"`
	Bound         map[string]string `json:"bound,omitempty"`
	Rotation      rotationDetails   `json:"rotation,omitzero"`
	Material      materialDetails   `json:"material,omitzero"` // the current material, whose ID and wrapped key are in columns
	Others        []materialDetails `json:"others,omitempty"`
	Managed       bool              `json:"managed,omitzero"`
}

type rotationDetails struct {
	Enabled  bool  `json:"enabled,omitzero"`
	Period   int   `json:"period,omitzero"`
	Next     int64 `json:"next,omitzero"`
	Started  int64 `json:"started,omitzero"`
	OnDemand int   `json:"onDemand,omitzero"`
}

type materialDetails struct {
	ID           string                 `json:"id,omitzero"`
	Wrapped      []byte                 `json:"wrapped,omitempty"`
	State        types.KeyMaterialState `json:"state,omitzero"`
	Rotated      int64                  `json:"rotated,omitzero"`
	RotationType types.RotationType     `json:"rotationType,omitzero"`
	ValidTo      int64                  `json:"validTo,omitzero"`
	Description  string                 `json:"description,omitzero"`
	Known        bool                   `json:"known,omitzero"`
}

// detailsColumn stores the keyDetails of a key. It is read after the columns of the current material.
type detailsColumn keys.Key

// Value implements driver.Valuer.
func (k *detailsColumn) Value() (driver.Value, error) {
	if k.Incomplete {
		return nil, damaged{fmt.Errorf("the record of key %s is corrupted, and a change would erase a part of it; "+
			"repair it with: keyward admin restore-keys --file BACKUP --key %[1]s", k.ID)}
	}

	d := keyDetails{
		PendingWindow: k.PendingWindow, Settles: millis(k.Settles), Settled: k.Settled, Bound: k.Bound,
		Rotation: rotationDetails{
			k.Rotation.Enabled, k.Rotation.Period, millis(k.Rotation.Next), millis(k.Rotation.Started), k.Rotation.OnDemand,
		},
		Material: detailsOf(&k.Material), Managed: k.Managed,
	}
	d.Material.ID = encodeImportDates((*keys.Key)(k))
	d.Material.Wrapped = nil
	for i := range k.Others {
		d.Others = append(d.Others, detailsOf(&k.Others[i]))
	}
	return asJSON(&d).Value()
}

// Scan implements sql.Scanner.
func (k *detailsColumn) Scan(v any) error {
	text, err := textOf(v)
	if err != nil {
		return err
	}

	var d keyDetails
	if k.Incomplete = unmarshalKnown(text, &d) != nil; k.Incomplete {
		d = keyDetails{}
		if err := json.Unmarshal(text, &d); err != nil {
			return err
		}
	}

	k.PendingWindow, k.Settles, k.Settled, k.Bound = d.PendingWindow, fromMillis(d.Settles), d.Settled, d.Bound
	k.Managed = d.Managed
	r := &d.Rotation
	k.Rotation = keys.Rotation{
		Enabled: r.Enabled, Period: r.Period, Next: fromMillis(r.Next), Started: fromMillis(r.Started), OnDemand: r.OnDemand,
	}
	importDates := d.Material.ID
	d.Material.ID, d.Material.Wrapped = k.Material.ID, k.Material.Wrapped
	backing := k.Material.BackingKeyID
	k.Material = d.Material.record()
	k.Material.BackingKeyID = backing
	for i := range d.Others {
		k.Others = append(k.Others, d.Others[i].record())
	}
	decodeImportDates((*keys.Key)(k), importDates)
	return nil
}

func detailsOf(m *keys.MaterialRecord) materialDetails {
	return materialDetails{m.ID, m.Wrapped, m.State, millis(m.Rotated), m.RotationType, millis(m.ValidTo), m.Description, m.Known}
}

func (d *materialDetails) record() keys.MaterialRecord {
	return keys.MaterialRecord{
		ID: d.ID, Wrapped: d.Wrapped, State: d.State, Rotated: fromMillis(d.Rotated), RotationType: d.RotationType,
		ValidTo: fromMillis(d.ValidTo), Description: d.Description, Known: d.Known,
	}
}

// mapOtherMaterials is layout.mapSealed for the details of a key. It leaves damaged ones as they are, so that they stop no rotation.
func mapOtherMaterials(details []byte, change func([]byte) ([]byte, error)) (any, error) {
	var d keyDetails
	if !bytes.Contains(details, []byte(`"wrapped"`)) || json.Unmarshal(details, &d) != nil {
		return string(details), nil
	}
	same := true
	for i, m := range d.Others {
		changed, err := change(m.Wrapped)
		if err != nil {
			return nil, err
		}
		d.Others[i].Wrapped, same = changed, same && bytes.Equal(changed, m.Wrapped)
	}
	if same {
		return string(details), nil
	}
	return asJSON(&d).Value()
}

var wrappedMember = regexp.MustCompile(`"wrapped":"[^"]*"`)

// withoutMaterials returns the text of a column for people. Even encrypted, key material is never printed.
func withoutMaterials(text string) string {
	return wrappedMember.ReplaceAllString(text, `"wrapped":"…"`)
}

// dueColumn stores Key.Due for queries.
type dueColumn keys.Key

// Value implements driver.Valuer.
func (k *dueColumn) Value() (driver.Value, error) { return millis((*keys.Key)(k).Due()), nil }

// Scan implements sql.Scanner.
func (*dueColumn) Scan(any) error { return nil }

// tagPairs stores tags as JSON: [["key","value"], …].
type tagPairs []types.Tag

// Value implements driver.Valuer.
func (tags *tagPairs) Value() (driver.Value, error) {
	pairs := make([][2]string, len(*tags))
	for i, t := range *tags {
		pairs[i] = [2]string{aws.ToString(t.TagKey), aws.ToString(t.TagValue)}
	}
	return asJSON(&pairs).Value()
}

// Scan implements sql.Scanner.
func (tags *tagPairs) Scan(v any) error {
	var pairs [][2]string
	err := asJSON(&pairs).Scan(v)
	for _, p := range pairs {
		*tags = append(*tags, types.Tag{TagKey: aws.String(p[0]), TagValue: aws.String(p[1])})
	}
	return err
}
