package operator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/google/uuid"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/xks"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/base/terminal"
	"keyward/internal/hsm/hsmnode"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/life"
)

// ReturnKeysInput has keys from a backup file. The call needs the root key as well as a permission,
// because no key policy applies to it.
type ReturnKeysInput struct {
	Request []byte // a KeyReturn, encrypted with the root key
	DryRun  *bool
	// Username and Password are those of an HSM admin, if the dry run has returned an HsmLogin.
	Username *string
	Password *string

	KeepLastAttempt *bool // see hsmclient.Credentials
}

// KeyReturn asks for keys of one key store to be added, as far as the installation lacks them.
type KeyReturn struct {
	File          string // for the events
	DefaultPolicy bool   // also for the events
	Cutoff        life.Cutoff
	Keys          []SavedKey
	Continued     bool // an earlier call has returned the key, and this one has further grants
}

// SavedKey is a key in a backup file, with what its custom key store needs.
type SavedKey struct {
	life.SavedKey
	TestCiphertext *xks.Ciphertext
	// BackingKey and Parcel are nil unless a cluster backup in the file has the key material.
	BackingKey *hsmproto.ManifestKey
	Parcel     *hsmnode.Parcel
	// OtherFiles have supplied some of the key material. OldestFile is the date of the earliest, if
	// that precedes KeyReturn.File.
	OtherFiles []string
	OldestFile time.Time
}

// ReturnKeysOutput has one result for each key, in the same order.
type ReturnKeysOutput struct {
	Keys     []ReturnedKey
	HsmLogin *HsmLogin // of a dry run in which a key NeedsHsmLogin
	// HsmLoginFailed means that the password must not be sent again, because that would lock the admin.
	HsmLoginFailed bool
	// AuditLogSince is when the audit log begins. Earlier deletions, rotations and revocations are
	// unknown.
	AuditLogSince *time.Time
}

// HsmLogin says whose password a call needs.
type HsmLogin struct {
	ClusterID, TrustAnchor, Admin string
}

// ReturnedKey is what a call has done for a key, or would do.
type ReturnedKey struct {
	Added                 bool
	Gains                 []KeyGain // of the key and its related keys
	Aliases, TakenAliases []string
	Grants                int
	AwaitsGrants          bool
	NeedsHsmLogin         bool // its key material returns to the cluster

	// These describe the key afterwards.
	State         types.KeyState
	PrimaryRegion string
	ValidTo       *time.Time

	// AbsentPrincipals are named in the policy or the grants of an added key, but do not exist. New
	// ones with these names get no access.
	AbsentPrincipals []string
	// Later is set for an added key.
	Later LaterChanges

	Skipped   string // see life.Merged
	Locked    bool   // the Problem is that nobody could enable it
	NoAccount bool   // the Problem is that its account does not exist
	// Incomplete means that the Problem is missing key material, which another backup may have.
	Incomplete bool
	// Problem is why the key cannot return, or why its key material does not work.
	Problem string
}

// KeyGain names the key material that an existing key has received.
type KeyGain struct {
	KeyArn      string
	MaterialIDs []string
}

// Changes reports whether anything is added to the installation.
func (k *ReturnedKey) Changes() bool {
	return k.Added || len(k.Gains) > 0 || k.Grants > 0 || k.AwaitsGrants || k.NeedsHsmLogin
}

const (
	errLocked    life.Obstacle = "nobody could enable it or replace its policy"
	errNoAccount life.Obstacle = "its account does not exist; create it with keyward admin create-account"
)

// keyReturn is a call of ReturnKeys.
type keyReturn struct {
	*KeyService
	request *KeyReturn
	call    *operation.Call
	dryRun  bool

	history map[string]keyHistory // by ARN
	cluster *returnCluster        // nil for other key stores
}

func (s *KeyService) returnKeys(ctx context.Context, c *operation.Call, in *ReturnKeysInput) (*ReturnKeysOutput, error) {
	request, err := s.OpenReturn(ctx, in.Request)
	if err != nil {
		return nil, err
	}
	c.Event.Additional.Add("file", request.File)

	ctx, cancel := context.WithTimeout(ctx, restoreTime)
	defer cancel()

	r := keyReturn{KeyService: s, request: request, call: c, dryRun: aws.ToBool(in.DryRun)}
	if len(request.Keys) > 0 && request.Keys[0].Key.InCluster() {
		if r.cluster, err = r.openCluster(ctx, in); err != nil {
			return nil, err
		}
		defer r.cluster.close(ctx)
	}
	return r.run(ctx)
}

func (r *keyReturn) run(ctx context.Context) (_ *ReturnKeysOutput, err error) {
	since, err := r.Trail.CompleteSince(ctx)
	if err == nil {
		r.history, err = r.readHistory(ctx, since)
	}
	if err != nil {
		return nil, fmt.Errorf("searching the audit log for changes of the keys: %w", err)
	}

	out := &ReturnKeysOutput{Keys: make([]ReturnedKey, len(r.request.Keys)), AuditLogSince: &since}
	for n := range r.request.Keys {
		if out.Keys[n], err = r.returnKey(ctx, &r.request.Keys[n]); err != nil {
			return nil, fmt.Errorf("returning %s: %w", r.request.Keys[n].Key.ARN(), err)
		}
	}

	if r.cluster != nil {
		if err := r.finishCluster(ctx, out); err != nil {
			return nil, err
		}
	}
	if !r.dryRun {
		r.testKeys(ctx, out.Keys)
	}
	return out, nil
}

// returnKey stores the record before the key material, so that no cleanup takes that for an orphan.
func (r *keyReturn) returnKey(ctx context.Context, saved *SavedKey) (ReturnedKey, error) {
	obstacle, err := r.findObstacle(ctx, saved)
	if err != nil {
		return asProblem(err)
	}

	history := r.history[saved.Key.ARN()]
	done, err := r.Keys.Life.Return(ctx, life.Return{
		SavedKey:  saved.SavedKey,
		Selection: life.Selection{Cutoff: r.request.Cutoff, Deleted: history.deletions},
		Obstacle:  obstacle,
		Event:     func(k *keys.Key, restored []string) *audit.Event { return r.event(saved, k, restored) },
		DryRun:    r.dryRun,
	})
	if err != nil {
		return asProblem(err)
	}

	result := describeReturn(done, history)
	if done.Added && r.dryRun {
		if result.AbsentPrincipals, err = r.absentPrincipals(ctx, saved); err != nil {
			return asProblem(err)
		}
	}

	if r.cluster != nil && done.Key != nil {
		return result, r.returnMaterial(ctx, saved, &result)
	}
	return result, nil
}

// findObstacle returns what would keep a key from working if it were added, or "".
func (r *keyReturn) findObstacle(ctx context.Context, saved *SavedKey) (life.Obstacle, error) {
	k := saved.Key
	if _, err := r.Keys.Life.Store.Key(ctx, k.Scope, k.ID); !errors.Is(err, fault.ErrNotFound) {
		return "", err
	}

	_, exists, err := r.Identity.UniqueID(ctx, arn.Root(k.Scope.Account))
	if err != nil || !exists {
		return errNoAccount, err
	}
	if obstacle := r.cluster.obstacle(k); obstacle != "" {
		return obstacle, nil
	}

	if manageable, err := r.isManageable(ctx, k); err != nil || !manageable {
		return errLocked, err
	}
	return "", nil
}

func (r *keyReturn) absentPrincipals(ctx context.Context, saved *SavedKey) (absent []string, _ error) {
	ids := make(map[string]string)
	maps.Copy(ids, saved.Key.Bound)
	for _, g := range saved.Grants {
		if g.Grantee.ID != "" && keys.PrincipalKindOf(g.Grantee.ARN) != keys.AccountPrincipal {
			ids[g.Grantee.ARN] = g.Grantee.ID
		}
	}

	for _, name := range slices.Sorted(maps.Keys(ids)) {
		_, exists, err := r.Identity.Name(ctx, ids[name])
		if err != nil {
			return nil, err
		}
		if !exists {
			absent = append(absent, name)
		}
	}
	return absent, nil
}

// asProblem lets the other keys continue after an error that concerns only one.
func asProblem(err error) (ReturnedKey, error) {
	obstacle, isObstacle := errors.AsType[life.Obstacle](err)

	switch {
	case isObstacle:
		return ReturnedKey{Problem: string(obstacle), Locked: obstacle == errLocked, NoAccount: obstacle == errNoAccount}, nil
	case errors.Is(err, keys.ErrDiscardPending):
		return ReturnedKey{Problem: string(errDiscarding)}, nil
	case errors.Is(err, fault.ErrDamaged):
		return ReturnedKey{Problem: "a record in the installation is corrupted; run keyward admin records check"}, nil
	default:
		return ReturnedKey{}, err
	}
}

func describeReturn(done life.Returned, history keyHistory) ReturnedKey {
	result := ReturnedKey{
		Added: done.Added, Aliases: done.Aliases, TakenAliases: done.TakenAliases,
		Grants: done.Grants, AwaitsGrants: done.AwaitsGrants, Skipped: done.Skipped,
	}
	for _, gain := range done.Gains {
		result.Gains = append(result.Gains, KeyGain{gain.Key.ARN(), gain.MaterialIDs})
	}

	k := done.Key
	if k == nil {
		return result
	}
	result.State = k.State
	result.PrimaryRegion = k.PrimaryRegion
	_, result.ValidTo = k.Expiration()

	if done.Added {
		result.Later = history.later
	}
	result.Problem = describeLack(done, history)
	result.Incomplete = result.Problem != ""
	return result
}

// describeLack says which key material a key still lacks after its return, or returns "".
func describeLack(done life.Returned, history keyHistory) string {
	k := done.Key
	lacked := strings.Join(done.Lacked, ", ")
	rotated := history.lostRotation(k)

	switch {
	case lacked != "" && k.Imported():
		return "its imported key material " + lacked + " has expired, or is corrupted in the backup"
	case lacked != "":
		return "the backup's copy of its key material " + lacked + " is corrupted"
	case !done.Added && done.Skipped != "":
		return ""
	case k.State == types.KeyStatePendingImport && k.Material.ID == "":
		return "the backup has no key material for it, because none had been imported yet"
	case k.State == types.KeyStatePendingImport:
		return "the backup lacks some of its imported key material"
	case rotated != nil:
		return "the backup lacks the key material from its rotation on " + terminal.Minute(*rotated) +
			", so data that was encrypted after that cannot be decrypted"
	case history.lacksNeededMaterial(k):
		return "the backup lacks the key material that recent requests have needed"
	default:
		return ""
	}
}

// testKeys sets the Problem of each key whose key material does not work.
func (r *keyReturn) testKeys(ctx context.Context, results []ReturnedKey) {
	for n := range results {
		result := &results[n]
		if result.State == "" || result.Problem != "" && !result.Incomplete {
			continue
		}

		if err := r.testKey(ctx, &r.request.Keys[n]); err != nil {
			result.Problem = "the test of its key material failed: " + err.Error()
			result.Incomplete = false
		}
	}
}

// testKey reads the key again, to test what the database has stored.
func (r *keyReturn) testKey(ctx context.Context, saved *SavedKey) error {
	k, err := r.Keys.Life.Store.Key(ctx, saved.Key.Scope, saved.Key.ID)
	if err != nil {
		return err
	}

	for _, m := range k.Materials() {
		isExpected := m.Present() || !k.Imported() && !k.InCluster()
		if isExpected && r.Keys.Life.Material.Default.Check(k, m) != nil {
			return fmt.Errorf("%s is corrupted; to repair it, specify a backup file and --key %s, without --missing", m.ID, k.ARN())
		}
	}

	if k.StoreID == "" {
		return nil
	}
	return r.Stores.TestKey(ctx, r.call, k, saved.TestCiphertext)
}

// event returns the event for one key, which its account finds in the key's Region.
func (r *keyReturn) event(saved *SavedKey, k *keys.Key, restored []string) *audit.Event {
	call := r.call.Event
	event := &audit.Event{
		ID: audit.NewID(call.Time, uuid.NewString()), RequestID: call.RequestID, Time: call.Time,
		Region: k.Scope.Region, Source: call.Source, Name: "RestoreKey",
		Caller: call.Caller, SourceIP: call.SourceIP, UserAgent: call.UserAgent, TLS: call.TLS,
		Resources: []audit.Resource{{Type: keys.ResourceType, ARN: k.ARN()}},
	}

	event.Request.Add("keyId", k.ARN())
	event.Request.Add("file", r.request.File)
	if len(saved.OtherFiles) > 0 {
		event.Request.Add("otherFiles", saved.OtherFiles)
	}
	event.Request.Add("defaultPolicy", r.request.DefaultPolicy)
	event.Response.Add("restored", restored)

	if k.Scope.Account != call.Caller.Account {
		event.Share(k.Scope.Account, uuid.NewString)
	}
	return event
}
