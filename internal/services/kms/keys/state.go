package keys

import (
	_ "embed"
	"encoding/csv"
	"fmt"
	"iter"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/fault"
)

// State returns the key state that clients see. It is Unavailable if the material cannot be reached, unless the key is
// pending deletion (AWS KMS Developer Guide, "Key states of AWS KMS keys"). It is PendingImport from the moment at which imported material
// expires, although the material may be deleted much later.
func (s *Records) State(k *Key) types.KeyState {
	if k.State != types.KeyStatePendingDeletion && k.StoreID != "" && !s.stores.Available(k) {
		return types.KeyStateUnavailable
	}
	if k.Imported() && k.State != types.KeyStatePendingDeletion && k.State != types.KeyStatePendingReplicaDeletion {
		if _, validTo := k.Expiration(); validTo != nil && !validTo.After(s.now()) {
			return types.KeyStatePendingImport
		}
	}
	return k.State
}

// CheckState returns an error if the operation is not allowed in the key's current state.
func (s *Records) CheckState(operation string, k *Key) error {
	return checkStateIn(operation, k, s.State(k))
}

// place identifies an entry in the table of key states.
type place struct {
	operation string
	state     types.KeyState
	origin    types.OriginType // or anyOrigin
}

const anyOrigin types.OriginType = "*"

// verdict is an entry in the table of key states.
type verdict struct {
	outcome outcome
	code    string // exception for refused operations
	message string // contains keyARN in place of the key's ARN
}

type outcome byte

const (
	permitted outcome = iota + 1
	refused
	impossible // no key of this origin can be in this state
)

// keyARN is the placeholder for the key's ARN in messages of the table.
const keyARN = "<key ARN>"

// checkStateIn returns an error if the operation is not allowed on k in the given state.
func checkStateIn(operation string, k *Key, state types.KeyState) error {
	v, ok := verdicts()[place{operation, state, anyOrigin}]
	if !ok {
		v = verdicts()[place{operation, state, k.Origin}]
	}
	switch v.outcome {
	case permitted:
		return nil
	case refused:
		return fault.New(v.code, "%s", strings.Replace(v.message, keyARN, k.ARN(), 1))
	default:
		return fmt.Errorf("kms: the table of key states does not know %s of a key of origin %s in state %s", operation, k.Origin, state)
	}
}

// keyStates lists the result of each operation by key state and origin (AWS KMS Developer Guide, "Key states of AWS KMS keys").
//
//go:embed key-states.csv
var keyStates string

// verdicts returns the table of key states.
var verdicts = sync.OnceValue(func() map[place]verdict {
	rows, err := csv.NewReader(strings.NewReader(keyStates)).ReadAll()
	if err != nil {
		panic("kms: key-states.csv: " + err.Error())
	}
	table := make(map[place]verdict, len(rows))
	for _, row := range rows[1:] {
		operation, state, result, exception, message, origin := row[0], row[1], row[2], row[3], row[4], row[5]
		if state == "*" { // the operation does not act on a key
			continue
		}
		table[place{operation, types.KeyState(state), types.OriginType(origin)}] = newVerdict(result, exception, message)
	}
	return table
})

// Operations yields the names of the operations on keys, each once for every row of the table.
func Operations() iter.Seq[string] {
	return func(yield func(string) bool) {
		for p := range verdicts() {
			if !yield(p.operation) {
				return
			}
		}
	}
}

// newVerdict returns the entry of a row. Where the result is conditional, the key state alone decides if the message names the key;
// otherwise the operation itself checks the condition. Remarks follow the message in brackets.
func newVerdict(result, exception, message string) verdict {
	switch result {
	case "succeed":
		return verdict{outcome: permitted}
	case "n/a":
		return verdict{outcome: impossible}
	case "fail":
		return verdict{refused, exception, message}
	case "conditional":
		if !strings.Contains(message, keyARN) {
			return verdict{outcome: permitted}
		}
		text, _, _ := strings.Cut(message, " (")
		return verdict{refused, exception, text}
	default:
		panic(fmt.Sprintf("kms: key-states.csv: unknown result %q", result))
	}
}
