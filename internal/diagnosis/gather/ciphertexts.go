package gather

import (
	"context"
	"path"
	"slices"
	"time"

	"keyward/internal/base/arn"
	"keyward/internal/diagnosis"
	"keyward/internal/services/kms/use"
)

// tracedCiphertexts limits the keys for which one diagnosis calls TraceCiphertext.
const tracedCiphertexts = 16

// keyOfCiphertext returns the ARN of the missing key that a failed call needed, or "".
func (s *search) keyOfCiphertext(ctx context.Context, r *record, scope arn.Scope) string {
	if named, err := arn.Parse(keyInMessage.FindString(r.Request)); err == nil && named.Region != scope.Region {
		return "" // the call fails even if that key exists
	}

	traced := s.trace(ctx, r, scope.Account)
	if key := traced.Value.MissingKeyArn; key != "" {
		return key
	}

	// A team knows its own deletions. Also, a deleted replica may have related keys in other Regions.
	key := s.deletedKeyWithHash(ctx, r.keyIDHash)
	if key == "" && traced.Missing != nil {
		why := traced.Missing.Why
		if traced.Missing.Denied {
			why = "this requires keyward:TraceCiphertext in the management account. After a restore, " +
				"ask the operator to run keyward doctor --all"
		}
		s.skipped.add(diagnosis.LinkCalls, "whether the installation has lost the key of a denied ciphertext", why)
	}
	return key
}

// tracedKey is the output of TraceCiphertext.
type tracedKey struct {
	MissingKeyArn string
	DeletionTime  time.Time
}

// tracedMissingKey returns a key that only TraceCiphertext has shown to be missing, or nil.
func (s *search) tracedMissingKey(ctx context.Context, keyARN string) *diagnosis.DeletedKey {
	traced := s.traced[use.KeyIDHash(path.Base(keyARN))].Value
	if traced.MissingKeyArn != keyARN {
		return nil
	}
	return &diagnosis.DeletedKey{ARN: keyARN, Deleted: traced.DeletionTime, Files: s.readBackupFiles(ctx, keyARN)}
}

// trace makes one call for each key. Events of earlier releases have no token.
func (s *search) trace(ctx context.Context, r *record, account string) diagnosis.Fact[tracedKey] {
	traced, isKnown := s.traced[r.keyIDHash]
	if isKnown || r.keyToken == nil {
		return traced
	}
	if len(s.traced) == tracedCiphertexts {
		return diagnosis.Fact[tracedKey]{Missing: &diagnosis.Missing{Why: "there are too many such keys"}}
	}

	in := struct {
		Token     []byte
		AccountId *string
	}{Token: r.keyToken}
	if s.Operator != nil && account != "" {
		in.AccountId = &account
	}

	s.traced[r.keyIDHash] = callKeyward[tracedKey](ctx, s.asOperator(), "TraceCiphertext", &in)
	return s.traced[r.keyIDHash]
}

// readBackupFiles returns the installation's record of its backups. AWS has none.
func (g *gatherer) readBackupFiles(ctx context.Context, keyARN string) diagnosis.Fact[[]diagnosis.BackupFile] {
	type output struct{ Files []diagnosis.BackupFile }
	in := struct {
		KeyId     string
		OnlyFiles bool
	}{keyARN, true}

	located := callKeyward[output](ctx, g.asOperator(), "LocateKey", &in)
	if unsupported(located) {
		return diagnosis.Fact[[]diagnosis.BackupFile]{}
	}
	return derive(located, located.Value.Files)
}

// reusedAlias returns the calls through an alias that fail because their data belongs to a key which
// has returned from a backup, without that alias.
func (s *search) reusedAlias(ctx context.Context, alias string, calls []diagnosis.Event) (diagnosis.Cutoff, bool) {
	at := slices.IndexFunc(calls, func(e diagnosis.Event) bool { return e.CiphertextKey != "" && e.Key != "" })
	if at < 0 {
		return diagnosis.Cutoff{}, false
	}

	key := calls[at].CiphertextKey

	// If the alias has left the key after its return, that change may be the mistake.
	changes := s.readKeyChanges(ctx, key, []string{"RestoreKey", "UpdateAlias", "DeleteAlias"}).Value
	if len(changes) == 0 || changes[0].Name != "RestoreKey" {
		return diagnosis.Cutoff{}, false
	}

	calls = slices.DeleteFunc(slices.Clone(calls), func(e diagnosis.Event) bool { return e.CiphertextKey != key })
	return diagnosis.Cutoff{Alias: alias, ReturnedKey: key, Calls: calls}, true
}
