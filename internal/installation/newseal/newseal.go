// Package newseal finds the mistakes that would give a new installation another seal than its operator
// wanted. They never keep an existing installation from opening.
package newseal

// Mistake is a reason not to create an installation.
type Mistake struct {
	Cause string // never contains the value of a variable, which may be a secret
	Hint  string // what to do
}

func (m *Mistake) Error() string { return m.Cause }
