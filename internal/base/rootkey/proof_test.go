package rootkey

import (
	"errors"
	"testing"

	"keyward/internal/base/secret"
	"keyward/internal/keywardtest/must"
)

// generateWithoutProofs is Generate as in releases up to 0.5.0. It creates a missing key file.
func generateWithoutProofs(sealer Sealer) []byte {
	_, content, err := newFile([]root{{secret.New(random(size))}}, proofRule{}, sealer, true)
	return must.Get(content, err)
}

func TestNoEditTurnsProofsOff(t *testing.T) {
	paper := saved("correct horse battery", 10)
	content := must.Get(Generate(paper))
	running := must.Get(Unseal(content, paper))
	if running.ProvenFrom() != 1 || running.Adopted() {
		t.Fatalf("a new root key demands proofs from secret %d", running.ProvenFrom())
	}
	asFirstVersion := func(f *file) { *f = file{Version: oneSeal, entry: f.Seals[0]} }
	for name, change := range map[string]func(*file){
		"no rule":             func(f *file) { f.proofRule = proofRule{} },
		"an adoption":         func(f *file) { f.proofRule = proofRule{Renewing: true} },
		"version 2":           func(f *file) { f.Version, f.proofRule = manySeals, proofRule{} },
		"version 1":           asFirstVersion,
		"version 1, unmarked": func(f *file) { asFirstVersion(f); f.Strict = false },
	} {
		if _, err := Unseal(edit(content, change), paper); err == nil {
			t.Errorf("a file with %s opens", name)
		}
		if _, err := running.Reopen(edit(content, change)); err == nil {
			t.Errorf("a running process accepts a file with %s", name)
		}
	}
}

func TestRoundsOfAnAdoption(t *testing.T) {
	paper, text := saved("correct horse battery", 10), []byte("a row")
	old := generateWithoutProofs(paper)
	running, content := must.Get(Unseal(old, paper)), old
	for _, step := range []struct {
		do         func(*Seals) error
		from, goal int
		adopting   bool
	}{
		{(*Seals).Rotate, 0, 2, false},
		{(*Seals).Adopt, 0, 4, true},
		{(*Seals).BeginSecondRound, 3, 4, false},
		{(*Seals).Adopt, 3, 6, false},
		{(*Seals).BeginSecondRound, 5, 6, false},
	} {
		content = change(t, content, paper, step.do)
		seals := must.Get(running.Reopen(content))
		restored := must.Get(Unseal(must.Get(seals.Replace(paper)), paper))
		for _, r := range []*Ring{running, restored} {
			if r.ProvenFrom() != step.from || r.Adopting() != step.adopting || seals.Goal() != step.goal {
				t.Errorf("proofs count from %d, adopting is %t, the goal is %d; want %+v", r.ProvenFrom(), r.Adopting(), seals.Goal(), step)
			}
		}
	}
	if _, err := running.Reopen(old); !errors.Is(err, ErrLacksSecret) {
		t.Errorf("going back: %v", err)
	}
	proof := must.Get(running.Prove(5, text))
	if must.Get(running.Prover(proof, text)) != 5 || must.Get(running.Prover(proof, text[1:])) != 0 || must.Get(must.Get(Unseal(old, paper)).Prover(proof, text)) != 0 {
		t.Error("a proof must be valid for its text and secret, and for no others")
	}
}
