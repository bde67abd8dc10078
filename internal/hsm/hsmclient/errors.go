package hsmclient

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"keyward/internal/hsm/hsmproto"
)

// Errors of the client. Refusals by an HSM are *hsmproto.Error. Compare both kinds with errors.Is.
var (
	// ErrUnreachable means that no HSM of the cluster answers. Nothing was done.
	ErrUnreachable = errors.New("hsmclient: no HSM of the cluster can be reached")
	// ErrUntrusted means that the server has no valid certificate of the cluster. Nothing was sent to it.
	ErrUntrusted = errors.New("hsmclient: the HSM's certificate is not trusted")
	// ErrAmbiguous means that the request was sent and the HSM may have executed it. The cause is wrapped too.
	ErrAmbiguous = errors.New("hsmclient: it is not known whether the HSM carried out the request")
	// ErrClosed means that Close was called.
	ErrClosed = errors.New("hsmclient: closed")
)

// Refusals that this package returns or handles itself.
var (
	// ErrNoSession means that all sessions of this client are in use. Retry later.
	ErrNoSession error = &hsmproto.Error{Code: hsmproto.CodeNoSession}
	// ErrNotLoggedIn means that there is no login, or that the HSM has ended it.
	ErrNotLoggedIn error = &hsmproto.Error{Code: hsmproto.CodeNotLoggedIn}

	errIncorrect   = &hsmproto.Error{Code: hsmproto.CodeIncorrectCredentials}
	errLocked      = &hsmproto.Error{Code: hsmproto.CodeLocked}
	errUnavailable = &hsmproto.Error{Code: hsmproto.CodeUnavailable}
	errKeyNotFound = &hsmproto.Error{Code: hsmproto.CodeKeyNotFound}
	errKeyExists   = &hsmproto.Error{Code: hsmproto.CodeKeyExists}
	errConflict    = &hsmproto.Error{Code: hsmproto.CodeConflict}
)

// IsTransient reports whether a retry may succeed soon: HSMs restart, or elect a new leader after losing one. Untrusted HSMs
// are not a transient error.
func IsTransient(err error) bool {
	return errors.Is(err, ErrUnreachable) || isLost(err) ||
		hsmproto.IsCode(err, hsmproto.CodeUnavailable) || hsmproto.IsCode(err, hsmproto.CodeNoSession)
}

// loginPending is an ErrUnreachable from a client that is connected to an HSM, but not logged in there yet.
type loginPending struct{ error }

func (e loginPending) Unwrap() error { return e.error }

// IsLoginPending reports whether a call has failed although an HSM answers, because the login there is still being renewed.
func IsLoginPending(err error) bool { return errors.As(err, new(loginPending)) }

// reason is why one HSM is unavailable.
type reason struct {
	address string
	err     error
}

// unreachableError is ErrUnreachable or ErrUntrusted with a reason for each address.
type unreachableError struct {
	kind    error
	reasons []reason
}

func (e *unreachableError) Unwrap() error { return e.kind }

// Is reports whether target is ErrExpired or ErrCertificateRefused, and applies to one of the HSMs.
func (e *unreachableError) Is(target error) bool {
	if target == ErrExpired {
		return slices.ContainsFunc(e.reasons, func(r reason) bool { return errors.Is(r.err, ErrExpired) })
	}
	_, refused := CertificateRefusal(e)
	return refused && target == ErrCertificateRefused
}

func (e *unreachableError) Error() string {
	texts := make([]string, len(e.reasons))
	for i, r := range e.reasons {
		texts[i] = fmt.Sprintf("%s: %v", r.address, r.err)
	}
	return fmt.Sprintf("%v (%s)", e.kind, strings.Join(texts, "; "))
}

// unreachable combines the reasons into one error. If one of them is an untrusted certificate, the error is
// ErrUntrusted, because the operator has to look at that first.
func unreachable(reasons []reason) error {
	if len(reasons) == 0 {
		return fmt.Errorf("%w: no HSMs are listed", ErrUnreachable)
	}
	if slices.ContainsFunc(reasons, func(r reason) bool { return errors.Is(r.err, ErrUntrusted) }) {
		return &unreachableError{ErrUntrusted, reasons}
	}
	return &unreachableError{ErrUnreachable, reasons}
}

// Tried returns the addresses that an ErrUnreachable is about, each with its cause, such as "10.0.1.12:2223 (connection refused)".
func Tried(err error) (addresses []string) {
	if e, ok := errors.AsType[*unreachableError](err); ok {
		for _, r := range e.reasons {
			addresses = append(addresses, fmt.Sprintf("%s (%s)", r.address, causeText(r.err)))
		}
	}
	return addresses
}

// causes are the usual reasons for a failed connection, the most specific first.
var causes = []struct {
	err  error
	text string
}{
	{errUnavailable, "the HSM has not joined its cluster"},
	{ErrCertificateRefused, "the HSM requires a trusted client certificate"},
	{ErrExpired, "an expired cluster certificate that is not pinned"},
	{errOtherCluster, "an HSM of another cluster"},
	{ErrUntrusted, "a certificate that the configured CA did not sign"},
	{context.DeadlineExceeded, "no answer"},
	{os.ErrDeadlineExceeded, "no answer"},
	{syscall.EHOSTUNREACH, "no route"},
	{syscall.ENETUNREACH, "no route"},
	{syscall.ECONNREFUSED, "connection refused"},
}

// causeOf returns the index of an error in causes, or len(causes).
func causeOf(err error) int {
	for i, c := range causes {
		if errors.Is(err, c.err) {
			return i
		}
	}
	return len(causes)
}

func causeText(err error) string {
	if i := causeOf(err); i < len(causes) {
		return causes[i].text
	}
	return fmt.Sprint(err)
}

// isLost reports whether the connection broke during the call.
func isLost(err error) bool {
	var l *hsmproto.LostError
	return errors.As(err, &l)
}

// isRefused reports whether an HSM refused the request and certainly did not execute it.
func isRefused(err error) bool {
	var refusal *hsmproto.Error
	return errors.As(err, &refusal) && refusal.Code != hsmproto.CodeUnavailable && refusal.Code != hsmproto.CodeInternal
}

// markAmbiguous wraps the error of a request that must not be repeated in ErrAmbiguous, unless the request certainly
// had no effect.
func markAmbiguous(err error) error {
	if err == nil || isRefused(err) || errors.Is(err, ErrUnreachable) || errors.Is(err, ErrClosed) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrAmbiguous, err)
}
