package rootkey

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
)

// A proof shows that a process with the root key has written a record. The root key itself says which proofs count, because an intruder who can
// forge records could also change a switch in the database.
//
// That rule changes only together with a new secret, so no file with a weaker rule opens the same data. A rotation therefore has two rounds.
// The first adds a secret, under which all proofs are renewed. The second adds another one, and refuses the earlier proofs.

// proofRule is a part of the root key file from version 4 on.
type proofRule struct {
	ProvenFrom int  `json:"provenFrom,omitempty"` // see Ring.ProvenFrom
	Renewing   bool `json:"renewing,omitempty"`   // the newest secret is that of a first round
	Adopted    bool `json:"adopted,omitempty"`    // the root key began without proofs
}

// isSet reports whether the file needs version 4.
func (r proofRule) isSet() bool { return r != proofRule{} }

// ProvenFrom returns the number of the oldest secret whose proofs count, or 0 if records need none. It never decreases.
func (r *Ring) ProvenFrom() int { return r.state.Load().ProvenFrom }

func (r proofRule) adopting() bool { return r.Renewing && r.ProvenFrom == 0 }

// Adopting reports whether the rotation in progress must prove all records as they are.
func (r *Ring) Adopting() bool { return r.state.Load().adopting() }

// Adopting is like Ring.Adopting.
func (s *Seals) Adopting() bool { return s.file.adopting() }

// Adopted reports whether the root key began without proofs. An old copy of its file then demands no proofs.
func (r *Ring) Adopted() bool { return r.state.Load().Adopted }

// A proof is the number of a secret (4 bytes, big-endian), and an HMAC under a key that is derived from that secret.
const proofSize = 4 + sha256.Size

// Prove returns the proof of text under the secret with a number.
func (r *Ring) Prove(number int, text []byte) ([]byte, error) {
	secrets, err := r.upTo(number)
	if err != nil {
		return nil, err
	}
	return append(binary.BigEndian.AppendUint32(nil, uint32(number)), secrets[number-1].mac("proof of a record", text)...), nil
}

// Prover returns the number of the secret that made a proof of text, or 0 if the proof is invalid. It fails only if it cannot read a secret.
func (r *Ring) Prover(proof, text []byte) (int, error) {
	if len(proof) != proofSize {
		return 0, nil
	}
	number := int(binary.BigEndian.Uint32(proof))
	want, err := r.Prove(number, text)
	differs := err == nil && !hmac.Equal(proof, want)
	if differs || errors.Is(err, ErrLacksSecret) {
		return 0, nil
	}
	return number, err
}

// Adopt is Rotate, but also begins to demand proofs if the root key demands none. Earlier releases cannot read the file afterwards.
func (s *Seals) Adopt() error {
	s.file.Adopted = s.file.Adopted || !s.file.isSet()
	return s.Rotate()
}

// Renewing reports whether the second round of a rotation is due once the first one has finished.
func (s *Seals) Renewing() bool { return s.file.Renewing }

// Goal returns the number of the secret with which the last rotation ends.
func (s *Seals) Goal() int {
	if s.Renewing() {
		return len(s.secrets) + 1
	}
	return len(s.secrets)
}

// BeginSecondRound adds a secret, and refuses the proofs from before the first round. All records must have their new proofs.
func (s *Seals) BeginSecondRound() error {
	s.file.ProvenFrom, s.file.Renewing = len(s.secrets), false
	return s.addSecret()
}
