package fault

import (
	"errors"
	"fmt"
	"strings"
)

// Record identifies a database row. If the row is corrupted, its key may be wrong too, and may
// contain any text.
type Record struct {
	Table string
	Key   []string
}

// String returns a name such as "kms_alias 111122223333 us-east-1 alias/payments".
func (r Record) String() string {
	return fmt.Sprintf("%s %.300s", r.Table, strings.Join(r.Key, " "))
}

// ID returns the last part of the key.
func (r Record) ID() string { return r.Key[len(r.Key)-1] }

// IntegrityError reports records that exist but failed their integrity check. It matches
// ErrNoProof, and never ErrNotFound.
//
// A list method returns it together with the intact records. Ordinary error handling therefore
// stops at an incomplete list, and a caller that can use one must opt in with SkipCorrupted.
type IntegrityError struct {
	Records []Record // at least one
}

func (e *IntegrityError) Error() string {
	text := fmt.Sprintf("the record %q failed its integrity check", e.Records[0])
	if more := len(e.Records) - 1; more > 0 {
		text += fmt.Sprintf(", as did %d more", more)
	}
	return text + " (see keyward admin records check)"
}

// Unwrap returns ErrNoProof.
func (*IntegrityError) Unwrap() error { return ErrNoProof }

// Corrupted returns the records that err reports as corrupted, if any.
func Corrupted(err error) []Record {
	if e, ok := errors.AsType[*IntegrityError](err); ok {
		return e.Records
	}
	return nil
}

// SkipCorrupted accepts a list without its corrupted records. The caller must not conclude that
// a record is absent, and must not erase, replace or move anything because it is not in the list.
func SkipCorrupted[T any](intact []T, err error) ([]T, error) {
	return intact, UnlessNoProof(err)
}
