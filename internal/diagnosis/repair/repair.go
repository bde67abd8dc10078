// Package repair implements the procedures that repair a custom key store. `keyward key-store` and
// `keyward doctor --fix` run them.
//
// A procedure inspects the key store, proposes a plan, collects credentials, inspects the key store
// again, and only then acts. Once it has disconnected the key store, it finishes even if its context
// ends (connection.go). It keeps no files: if a repetition must know what a killed run did, it finds
// that run's calls in the audit log (history.go).
//
// A check that could not be made has not passed. Because the caller may not see every key, the server
// answers the questions about keys (server.go).
package repair

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/gather"
	"keyward/internal/diagnosis/performer"
	"keyward/internal/hsm/hsmproto"
)

// Runner runs procedures in one account and Region. They take a key store's name or ID.
type Runner struct {
	AWS  aws.Config
	HSMs HSMs

	Progress, Result io.Writer

	// LoginFlags are the operator's flags for the HSM admin, which a command that undoes a change repeats.
	LoginFlags []string

	// DryRun makes a procedure that would change anything print its plan and return ErrDryRun.
	DryRun bool
	// Confirm is called before a deletion, a move or an outage. If it is nil, the operator has agreed.
	Confirm func(context.Context) error
}

// HSMs provides access to the HSMs of clusters. Reach and LogIn may prompt the operator.
type HSMs interface {
	// Reader returns a client without a login.
	Reader() gather.HSMs
	// Trust configures the client with a cluster's CA certificate.
	Trust(ctx context.Context, cluster, trustAnchor string) error
	// Unreachable reports whether an attempt to connect from this host got no response from any HSM.
	Unreachable(ctx context.Context, cluster, trustAnchor string) bool
	// Reach completes the client's configuration, and lists the cluster's users.
	Reach(ctx context.Context, cluster, trustAnchor string) ([]diagnosis.User, error)
	// LogIn returns an admin whose password, MFA and approvals the HSMs have accepted.
	LogIn(ctx context.Context, cluster, trustAnchor string) (Admin, error)
	// TryPassword logs in once as kmsuser.
	TryPassword(ctx context.Context, cluster string, password secret.Bytes) error
	// FindKey logs in as kmsuser, and returns the only key that matches a CloudHSM CLI filter, or nil.
	FindKey(ctx context.Context, cluster string, password secret.Bytes, filter ...string) (*hsmproto.Key, error)
}

// Admin is the session of an HSM admin.
type Admin interface {
	// SetPassword lets kmsuser log in with this password alone. It creates or unlocks the user, and
	// removes MFA. It may have succeeded despite an error other than ErrUnchanged.
	SetPassword(ctx context.Context, password secret.Bytes) error
	// Labels maps the labels of the cluster's secret keys to whether they may encrypt and decrypt. It
	// returns nil if this client cannot list them.
	Labels(ctx context.Context) (map[string]bool, error)
	Close()
}

// ErrUnchanged marks an error after which the HSMs certainly have the old password.
var ErrUnchanged = errors.New("the password is unchanged")

// ErrDryRun ends a dry run.
var ErrDryRun = errors.New("dry run")

// Error is a failure for which the next command is known.
type Error struct{ Reason, Hint string }

func (e *Error) Error() string { return e.Reason }

// propose prints a plan. For a disruptive plan, it also obtains the operator's consent.
func (r *Runner) propose(ctx context.Context, s store, disruptive bool, steps ...string) error {
	out := r.Progress
	if r.DryRun {
		out = r.Result
	}

	printLine(out, "Key store %s (%s) is %s. Plan:", s.name(), s.id(), s.status())
	for _, step := range steps {
		_, _ = fmt.Fprintln(out, "  -", terminal.Visible(step))
	}

	switch {
	case r.DryRun:
		printLine(out, "Dry run: nothing was changed.")
		return ErrDryRun
	case disruptive && r.Confirm != nil:
		return r.Confirm(ctx)
	default:
		return nil
	}
}

func (r *Runner) say(format string, args ...any) { printLine(r.Progress, format, args...) }

func (r *Runner) report(format string, args ...any) { printLine(r.Result, format, args...) }

// printLine ignores errors, because a repair must finish even if its terminal is gone.
func printLine(out io.Writer, format string, args ...any) {
	_, _ = fmt.Fprintln(out, terminal.Visible(fmt.Sprintf(format, args...)))
}

// pollInterval stays below AWS's five DescribeCustomKeyStores requests per second.
const pollInterval = 250 * time.Millisecond

func (r *Runner) performer() performer.Performer {
	return performer.Performer{AWS: r.AWS, Interval: pollInterval, Limit: diagnosis.WaitLimit}
}

func (r *Runner) kms() *kms.Client { return kms.NewFromConfig(r.AWS) }
