package gather

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/arn"
	"keyward/internal/diagnosis"
	"keyward/internal/services/kms/use"
)

// readDeletedKeys traces failed calls to deleted KMS keys.
func (s *search) readDeletedKeys(ctx context.Context, scope arn.Scope) (all []diagnosis.DeletedKey) {
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()

	seen := make(map[string]bool)
	callsByName := s.group(s.sample, func(r *record) string {
		if seen[r.id] {
			return ""
		}
		seen[r.id] = true
		return s.missingKeyOf(ctx, r, scope)
	})

	for _, name := range slices.Sorted(maps.Keys(callsByName)) {
		var key *diagnosis.DeletedKey
		if named, _ := arn.Parse(name); named.Account == "" || named.Account == scope.Account {
			key = s.deletedKey(ctx, scope, name)
		}
		if key == nil {
			key = s.tracedMissingKey(ctx, name)
		}
		if key == nil {
			continue
		}

		at := slices.IndexFunc(all, func(k diagnosis.DeletedKey) bool { return k.ARN == key.ARN })
		if at < 0 {
			at = len(all)
			all = append(all, *key)
		}
		all[at].Calls = append(all[at].Calls, callsByName[name]...)
		slices.SortStableFunc(all[at].Calls, func(a, b diagnosis.Event) int { return b.Time.Compare(a.Time) })
	}

	for i := range all {
		if !all[i].Deleted.IsZero() {
			s.readFormerUsers(ctx, &all[i])
		}
		all[i].ReusedAlias = aliasOfOtherKey(all[i], scope)
	}
	return all
}

// aliasOfOtherKey returns an alias with which a call for a missing key has reached another key, or "".
func aliasOfOtherKey(missing diagnosis.DeletedKey, scope arn.Scope) string {
	for _, call := range missing.Calls {
		alias := aliasOf(&record{Event: call}, scope)
		isOfSource := call.Name == "Decrypt" || strings.Contains(call.Request, `"sourceKeyId"`)

		if alias != "" && isOfSource && call.Key != "" && call.Key != missing.ARN {
			return alias
		}
	}
	return ""
}

// missingKeyOf returns the key ARN or alias that a cryptographic call did not find, or "".
func (s *search) missingKeyOf(ctx context.Context, r *record, scope arn.Scope) (name string) {
	if !isUse(&r.Event) || !r.FailedLately(s.now) {
		return ""
	}

	if r.keyIDHash != "" {
		name = s.keyOfCiphertext(ctx, r, scope)
	}
	if r.ErrorCode == "NotFoundException" {
		name = cmp.Or(name, keyInMessage.FindString(r.ErrorMessage), aliasOf(r, scope))
	}
	return name
}

// deletedKeyWithHash returns the ARN of the recently deleted key whose ID has the hash, or "".
func (g *gatherer) deletedKeyWithHash(ctx context.Context, hash string) string {
	deletions, err := g.lookUp(ctx, types.LookupAttributeKeyEventName, "DeleteKey")
	for _, deletion := range deletions {
		if use.KeyIDHash(path.Base(deletion.Key)) == hash {
			return deletion.Key
		}
	}

	const what = "whether a denied ciphertext belongs to a deleted key"
	if err != nil {
		g.skipped.add(diagnosis.LinkCalls, what, missing("cloudtrail:LookupEvents", err).Why)
	} else if len(deletions) == lookupPage {
		g.skipped.add(diagnosis.LinkCalls, what, "only the newest 50 deletions were read")
	}
	return ""
}

// deletedKey returns the deleted key that an ID, ARN or alias referred to. It returns nil unless the
// deletion is certain: a name may be mistyped, and a restore may have brought a key back.
func (g *gatherer) deletedKey(ctx context.Context, scope arn.Scope, name string) *diagnosis.DeletedKey {
	if !g.isAbsent(ctx, name) {
		return nil
	}

	key := &diagnosis.DeletedKey{ARN: name}
	if alias := strings.TrimPrefix(name, scope.Alias("")); strings.HasPrefix(alias, "alias/") {
		key.ARN = g.lastTarget(ctx, alias)
		if key.ARN == "" || !g.isAbsent(ctx, key.ARN) {
			return nil
		}
	} else if !arn.Is(name) {
		key.ARN = scope.Key(name)
	}

	changes := g.readKeyChanges(ctx, key.ARN, []string{"CreateKey", "ScheduleKeyDeletion", "DeleteKey"})
	if changes.Missing != nil {
		g.skipped.add(diagnosis.LinkCalls, "whether "+name+" was deleted", changes.Missing.Why)
	}
	for _, event := range slices.Backward(changes.Value) {
		switch event.Name {
		case "CreateKey":
			key.Created = event.Time
		case "ScheduleKeyDeletion":
			key.Scheduled = &event
		case "DeleteKey":
			key.Deleted = event.Time
		}
	}
	if key.Deleted.IsZero() {
		return nil
	}

	key.Files = g.readBackupFiles(ctx, key.ARN)
	return key
}

// isAbsent reports whether KMS confirms that a key or alias does not exist.
func (g *gatherer) isAbsent(ctx context.Context, name string) bool {
	_, err := g.kms.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: &name})
	if err != nil && !isNotFound(err) {
		g.skipped.add(diagnosis.LinkCalls, "whether "+name+" was deleted", missing("kms:DescribeKey", err).Why)
	}
	return isNotFound(err)
}

func isNotFound(err error) bool {
	return errors.As(err, new(*kmstypes.NotFoundException))
}

// lastTarget returns the ARN of the key that a missing alias last pointed to, or "".
func (g *gatherer) lastTarget(ctx context.Context, alias string) string {
	mentionsAlias := func(e diagnosis.Event) bool { return strings.Contains(e.Request, alias+`"`) }

	changes := g.readChanges(ctx, []string{alias}, []string{"CreateAlias", "UpdateAlias", "DeleteAlias"}).Value
	if at := slices.IndexFunc(changes, mentionsAlias); at >= 0 {
		return changes[at].Key
	}

	// KMS deletes a key's aliases without an event, and the alias may be older than the event
	// history. The last calls with the most recently deleted keys may still name it.
	deletions, err := g.lookUp(ctx, types.LookupAttributeKeyEventName, "DeleteKey")
	for i := 0; err == nil && i < min(len(deletions), tracedKeys); i++ {
		var calls []record
		calls, err = g.lookUp(ctx, types.LookupAttributeKeyResourceName, deletions[i].Key)
		if slices.ContainsFunc(calls, func(r record) bool { return r.Name != "ReEncrypt" && mentionsAlias(r.Event) }) {
			return deletions[i].Key
		}
	}

	if err != nil {
		g.skipped.add(diagnosis.LinkCalls, "whether "+alias+" was deleted", missing("cloudtrail:LookupEvents", err).Why)
	}
	return ""
}

// explainMissingKey handles the error of describing the key that a diagnosis is about. If the key was
// deleted, it adds that fact and returns nil.
func (g *gatherer) explainMissingKey(ctx context.Context, f *diagnosis.Facts, name string, err error) error {
	if !isNotFound(err) {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()

	f.Scope.Account = g.account(ctx)
	key := g.deletedKey(ctx, f.Scope, name)
	if key == nil {
		return err
	}

	f.DeletedKeys = []diagnosis.DeletedKey{*key}
	f.OnlyDeletedKey = true
	return nil
}
