package drill

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"keyward/internal/base/durable"
	"keyward/internal/base/filelock"
)

// Exercise is a drill in progress. A file in the data folder keeps it between commands.
type Exercise struct {
	Situations []string `json:"situations"`
	Seed       *uint64  `json:"seed"` // nil if the operator chose the situation
	// Began is when the installation was broken. It is zero until then, also if the start was interrupted.
	Began  time.Time `json:"began"`
	Hints  int       `json:"hints"` // how many were given
	Before Before    `json:"before"`
}

// Surprise draws one or two situations. The same seed draws the same ones in every installation of this version.
func Surprise(seed uint64) []*Situation {
	random := rand.New(rand.NewPCG(seed, 0))
	all := slices.DeleteFunc(slices.Clone(Situations), func(s *Situation) bool { return s.chosenOnly })
	first := all[random.IntN(len(all))]
	all = slices.DeleteFunc(all, func(s *Situation) bool { return !s.CombinesWith(first) })
	if len(all) == 0 || random.IntN(2) == 0 {
		return []*Situation{first}
	}
	return []*Situation{first, all[random.IntN(len(all))]}
}

// All returns the situations of the exercise.
func (e *Exercise) All() (all []*Situation, err error) {
	for _, name := range e.Situations {
		one, err := Find(name)
		if err != nil {
			return nil, fmt.Errorf("this drill was started by a different keyward version: %w", err)
		}
		all = append(all, one)
	}
	return all, nil
}

func exerciseFile(data string) string { return filepath.Join(Dir(data), "exercise.json") }

// Load returns the exercise in a data directory, or nil if no drill is in progress.
func Load(data string) (*Exercise, error) {
	text, err := os.ReadFile(exerciseFile(data))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	e := new(Exercise)
	if err := json.Unmarshal(text, e); err != nil {
		return nil, fmt.Errorf("reading %s: %w", exerciseFile(data), err)
	}
	return e, nil
}

// Save stores the exercise durably.
func (e *Exercise) Save(data string) error {
	text, err := json.Marshal(e)
	if err != nil {
		return err
	}
	return errors.Join(durable.Mkdir(Dir(data)), durable.WriteFile(exerciseFile(data), text))
}

// Forget ends the exercise.
func Forget(data string) error {
	if err := os.Remove(exerciseFile(data)); err != nil {
		return err
	}
	return durable.SyncDir(Dir(data))
}

// ErrBusy is returned by Lock while another command changes the exercise.
var ErrBusy = errors.New("another drill command is running")

// Lock lets only this process change the exercise, until it calls unlock or ends.
func Lock(data string) (unlock func() error, err error) {
	if err := durable.Mkdir(Dir(data)); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(filepath.Join(Dir(data), "lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := filelock.TryLock(f); err != nil {
		return nil, errors.Join(ErrBusy, f.Close())
	}
	return f.Close, nil
}

// maxHints is the maximum number of hints of a situation.
const maxHints = 3

// Hint returns the next hint, or "" after the last one. The hints of several situations alternate.
func (e *Exercise) Hint() (string, error) {
	all, err := e.All()
	if err != nil {
		return "", err
	}
	var hints []string
	for n := range maxHints {
		for _, one := range all {
			if n < len(one.Hints) && !slices.Contains(hints, one.Hints[n]) {
				hints = append(hints, one.Hints[n])
			}
		}
	}
	if e.Hints >= len(hints) {
		return "", nil
	}
	e.Hints++
	return hints[e.Hints-1], nil
}
