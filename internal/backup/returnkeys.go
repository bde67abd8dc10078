package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/operator"
	"keyward/internal/services/cloudtrail"
)

// Limits of one call. The API accepts 1 MiB, of which Base64 takes a quarter.
const (
	keysPerCall  = 100
	bytesPerCall = 600 << 10
	bytesPerPart = 200 << 10 // of a key's grants
)

// HSMAdmin is the login of an admin of a cluster's HSMs.
type HSMAdmin struct {
	Name     string
	Password secret.Bytes

	KeepLastAttempt bool // see hsmclient.Credentials
}

// ReturnKeysCommand returns the words of the command that adds a backup's keys to a running installation.
func ReturnKeysCommand(file string, flags ...string) []string {
	return append([]string{"keyward", "admin", "restore-keys", "--file", file, "--missing"}, flags...)
}

// Plan sets the Outcome of each candidate, and changes nothing. It returns the logins that Run
// needs, by key store.
func (r *KeyReturn) Plan(ctx context.Context) (map[string]operator.HsmLogin, error) {
	defer r.config.Progress("", 0)
	r.config.Progress("comparing the keys with the installation", 0)

	logins := make(map[string]operator.HsmLogin)
	readable := func(c *Candidate) bool { return c.Outcome.Problem == "" }

	for _, batch := range batches(r.Candidates, readable) {
		out, err := r.send(ctx, batch, operator.ReturnKeysInput{DryRun: new(true)})
		if err != nil {
			return nil, err
		}
		if out.HsmLogin != nil {
			logins[batch[0].Key.StoreID] = *out.HsmLogin
		}

		r.AuditLogSince = time.Now().Add(-cloudtrail.Retention)
		if out.AuditLogSince != nil {
			r.AuditLogSince = *out.AuditLogSince
		}
	}

	if len(r.Names) == 0 && r.NeedsKeys == nil && slices.ContainsFunc(r.Candidates, r.mayUndoErasure) {
		r.NeedsKeys = fmt.Errorf("%w, because the audit log shows only the deletions since %s",
			ErrNeedsKeys, terminal.Minute(r.AuditLogSince))
	}
	return logins, nil
}

// mayUndoErasure reports whether the installation could have deleted what c adds before its audit
// log begins. It cannot have done so before the restore, nor before it wrote the file itself.
func (r *KeyReturn) mayUndoErasure(c *Candidate) bool {
	earliest := r.restore.At
	if c.Source.isOwn && c.Source.ownClock.After(earliest) {
		earliest = c.Source.ownClock
	}
	return c.Outcome.Changes() && earliest.Before(r.AuditLogSince)
}

// PredatesAuditLog reports whether a key may have been changed since its backup without a trace.
func (r *KeyReturn) PredatesAuditLog(c *Candidate) bool {
	return cmp.Or(c.OldestFile, c.Source.ownClock).Before(r.AuditLogSince)
}

// Run carries out the plan, and tests the key material. admins are by key store. It calls report
// once for each candidate, unless it fails.
func (r *KeyReturn) Run(ctx context.Context, admins map[string]HSMAdmin, report func(*Candidate)) error {
	if r.NeedsKeys != nil {
		return r.NeedsKeys
	}

	needsCall := func(c *Candidate) bool {
		return c.Outcome.Changes() || c.Outcome.State != "" && c.Outcome.Problem == ""
	}

	all := batches(r.Candidates, needsCall)
	for _, c := range r.Candidates {
		if !needsCall(c) {
			report(c)
		}
	}

	admins = maps.Clone(admins)
	for _, batch := range all {
		store := batch[0].Key.StoreID

		var in operator.ReturnKeysInput
		if admin, ok := admins[store]; ok {
			in.Username = &admin.Name
			in.Password = new(string(admin.Password.Expose()))
			in.KeepLastAttempt = &admin.KeepLastAttempt
		}

		out, err := r.send(ctx, batch, in)
		if err != nil {
			return err
		}
		if out.HsmLoginFailed {
			delete(admins, store)
		}

		for _, c := range batch {
			if err := r.sendGrants(ctx, c); err != nil {
				return err
			}
			report(c)
		}
	}
	return nil
}

// send makes one call, with the first part of each key's grants.
func (r *KeyReturn) send(ctx context.Context, batch []*Candidate, in operator.ReturnKeysInput) (operator.ReturnKeysOutput, error) {
	saved := make([]operator.SavedKey, len(batch))
	for n, c := range batch {
		saved[n] = c.part(0)
	}

	out, err := r.call(ctx, in, batch[0].Source, false, saved...)
	if err != nil {
		return out, err
	}
	for n, c := range batch {
		c.Outcome = out.Keys[n]
	}
	return out, nil
}

// sendGrants sends the other parts of a key's grants.
func (r *KeyReturn) sendGrants(ctx context.Context, c *Candidate) error {
	for sent := len(c.part(0).Grants); c.Outcome.AwaitsGrants; {
		part := c.part(sent)
		sent += len(part.Grants)

		out, err := r.call(ctx, operator.ReturnKeysInput{}, c.Source, true, part)
		if err != nil {
			return err
		}

		result := out.Keys[0]
		c.Outcome.Grants += result.Grants
		c.Outcome.AwaitsGrants = result.AwaitsGrants
		if c.Outcome.Problem == "" {
			c.Outcome.Problem = result.Problem
		}
	}
	return nil
}

func (r *KeyReturn) call(
	ctx context.Context, in operator.ReturnKeysInput, from *Source, continued bool, saved ...operator.SavedKey,
) (out operator.ReturnKeysOutput, err error) {
	request := operator.KeyReturn{
		File: from.Path, DefaultPolicy: r.DefaultPolicy, Cutoff: r.cutoff(from), Keys: saved, Continued: continued,
	}
	if in.Request, err = r.restore.SealReturn(r.root, &request); err != nil {
		return out, err
	}

	if err = r.Call(ctx, "ReturnKeys", &in, &out); err == nil && len(out.Keys) != len(saved) {
		err = fmt.Errorf("the response describes %d of %d keys", len(out.Keys), len(saved))
	}
	return out, err
}

// part returns the key with as many grants as fit into a call, from an offset.
func (c *Candidate) part(offset int) operator.SavedKey {
	end := offset
	for size := 0; end < len(c.Grants) && size < bytesPerPart; end++ {
		size += encodedSize(c.Grants[end])
	}

	saved := c.SavedKey
	saved.Grants = c.Grants[offset:end]
	saved.MoreGrants = end < len(c.Grants)
	return saved
}

// batches divides the selected candidates into calls.
func batches(candidates []*Candidate, selected func(*Candidate) bool) (all [][]*Candidate) {
	var total int

	for _, c := range candidates {
		if !selected(c) {
			continue
		}

		size := encodedSize(c.part(0))
		last := len(all) - 1
		fits := last >= 0 && len(all[last]) < keysPerCall && total+size <= bytesPerCall

		if fits && all[last][0].Key.StoreID == c.Key.StoreID && all[last][0].Source == c.Source {
			all[last] = append(all[last], c)
			total += size
		} else {
			all = append(all, []*Candidate{c})
			total = size
		}
	}
	return all
}

func encodedSize(value any) int {
	text, _ := json.Marshal(value) // sealing the request reports a failure
	return len(text)
}
