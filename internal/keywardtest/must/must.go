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

// Value returns the value of a call that also returns an error, and fails the test at an error: must.Value(os.ReadFile(path))(t).
func Value[T any](value T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		Do(t, err)
		return value
	}
}

// Get is Value for code without a test at hand. It panics at an error, which ends all tests of the package.
func Get[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
