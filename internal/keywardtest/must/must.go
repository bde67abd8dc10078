// Package must ends a test at an unexpected error. It imports only the standard library, so the tests of every package can use it.
package must

import (
	"errors"
	"testing"
)

// Do fails the test unless all errors are nil.
func Do(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// Get returns the value of a call that also returns an error. It panics at an error, which ends all tests of the package.
func Get[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
