package server

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/sealedsetting"
	"keyward/internal/endpointcert"
	"keyward/internal/installation"
	"keyward/internal/operator"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/identity"
	"keyward/internal/storage/sqlstore"
)

// acmeWait limits how long a replacement waits for the CA. It is less than answerTimeout and the timeouts of common load balancers.
const acmeWait = 45 * time.Second

// replacer replaces the installation's own secrets in one transaction, and makes this process follow such replacements. It implements
// operator.Replacer.
type replacer struct {
	*core
	changed chan struct{} // capacity 1

	mu       sync.Mutex // guards the following field
	followed int        // the number of the last replacement that this process has followed
}

// openReplacer runs before the endpoint opens, which therefore has the authority of the last replacement.
func (i *core) openReplacer(ctx context.Context) error {
	i.replacer = &replacer{core: i, changed: make(chan struct{}, 1)}
	if err := i.replacer.follow(ctx); err != nil {
		return err
	}
	i.background(i.replacer.run)
	return nil
}

// run calls follow after each replacement, on whichever node it was made. It repeats the call after a failure.
func (r *replacer) run(ctx context.Context) {
	var retry <-chan time.Time
	for {
		select {
		case <-r.changed:
		case <-retry:
		case <-ctx.Done():
			return
		}
		err := r.follow(ctx)
		if err != nil && retry == nil && ctx.Err() == nil {
			r.common.Log.Error("following a replacement of secrets failed; it is tried again", "error", err)
		}
		if retry = nil; err != nil {
			retry = time.After(installation.RootKeyInterval)
		}
	}
}

// follow updates what this process has in memory. The trail and ACME read their keys from the database.
func (r *replacer) follow(ctx context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	last, err := r.data.DB.Replacement(ctx)
	if err != nil || last.Number == r.followed {
		return err
	}
	r.identity.ForgetAll()
	r.defaultStore.EndImportTokens(last.Secret)
	if s := r.selfSigned.Load(); s != nil {
		if err := s.Open(ctx); err != nil {
			return err
		}
	}
	r.followed = last.Number
	return nil
}

// Replace implements operator.Replacer.
func (r *replacer) Replace(ctx context.Context, event *audit.Event, withoutRotation bool) (*operator.ReplaceSecretsOutput, error) {
	defer delay.Wake(r.changed) // after an error, the outcome may be unknown
	out, err := r.store(ctx, event, withoutRotation)
	if err != nil {
		return nil, err
	}
	if err := r.awaitEndpoint(ctx, out); err != nil {
		out.Problem = new(err.Error())
	}
	return out, nil
}

func notReplaced(format string, args ...any) error {
	return fault.New("InvalidStateException", "Nothing was replaced: "+format, args...)
}

// store runs the transaction.
func (r *replacer) store(ctx context.Context, event *audit.Event, withoutRotation bool) (out *operator.ReplaceSecretsOutput, _ error) {
	seals, err := r.data.CurrentSeals(ctx)
	if err != nil {
		return nil, err
	}
	next, err := cloudtrail.NewSigningKey()
	if err != nil {
		return nil, err
	}
	err = r.data.DB.ReplaceSecrets(ctx, event, func(tx sqlstore.ReplacementTx) error {
		out = &operator.ReplaceSecretsOutput{}
		switch {
		case tx.Rotation.Finished < max(seals.Goal(), tx.Rotation.Current.Number):
			return notReplaced("a root key rotation is in progress. Try again when it has finished.")
		case tx.Rotation.Finished <= max(tx.Last.Secret, rootkey.FirstSecret.Number) && !withoutRotation:
			return notRotated(tx.Last)
		case tx.Rotation.Finished > rootkey.FirstSecret.Number:
			out.Rotated = &tx.Rotation.Ended
		}
		if err := listAccessKeys(tx, out); err != nil {
			return err
		}
		fingerprint, err := r.trail.ReplaceKey(ctx, tx, next)
		if err != nil {
			return err
		}
		ended, err := tx.EndSessions(time.Now())
		if err != nil {
			return err
		}
		out.TrailKey, out.EndedSessions = &fingerprint, &ended
		event.Response.Add("trailKey", fingerprint)
		event.Response.Add("endedSessions", ended)
		return endpointcert.Retire(ctx, tx)
	})
	return out, err
}

// listAccessKeys names the credentials that outlast the transaction. A stolen key or session may have created any of them.
func listAccessKeys(tx sqlstore.ReplacementTx, out *operator.ReplaceSecretsOutput) error {
	all, err := tx.AllAccessKeys()
	for _, k := range all {
		switch name := k.AccessKeyID + " in " + k.Account; {
		case k.Status != identity.Active:
		case out.Rotated != nil && k.Created.Before(*out.Rotated):
			out.OldAccessKeys = append(out.OldAccessKeys, name)
		default:
			out.OtherAccessKeys = append(out.OtherAccessKeys, name)
		}
	}
	return err
}

func notRotated(last sqlstore.Replacement) error {
	state := "the root key was never rotated"
	if last.Number > 0 {
		state = "the secrets were replaced at " + last.Time.Format(time.RFC3339) + ", and the root key was not rotated since"
	}
	return notReplaced("%s, so an attacker who has it could read the new secrets in a later copy of the database. "+
		"Run keyward admin rotate-root-key first, or add --without-rotation.", state)
}

// awaitEndpoint returns when the endpoint has its new keys, and describes them.
func (r *replacer) awaitEndpoint(ctx context.Context, out *operator.ReplaceSecretsOutput) error {
	err := r.follow(ctx)
	switch s := r.selfSigned.Load(); {
	case s != nil:
		out.Endpoint, out.AuthorityFile, out.AuthorityHash = new(operator.EndpointSelfSigned), &s.File, new(s.Authority().Hash())
	case r.acme != nil:
		out.Endpoint = new(operator.EndpointACME)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, acmeWait)
		defer cancel()
		out.LeftAtCA, err = r.acme.AwaitReplacement(ctx)
		if err != nil && ctx.Err() != nil {
			err = fmt.Errorf("the CA has not finished within %v", acmeWait)
		}
		return err
	case r.common.tlsFiles != nil:
		out.Endpoint = new(operator.EndpointFiles)
	}
	_, stored := r.data.DB.Setting(ctx, sealedsetting.EndpointACME)
	if !errors.Is(stored, fault.ErrNotFound) {
		out.LeftAtCA = []string{"revoking the stored ACME account and certificate requires a process with " +
			"--acme-directory, but the request reached one without it"}
	}
	return err
}
