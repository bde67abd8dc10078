package kms_test

import (
	"testing"
	"time"

	awskms "github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/services/kms"
	"keyward/internal/storage/storagetest"
)

// In these tests, a competing request commits between an operation's first checks and its
// transaction. Only the checks inside the transaction can detect that.

func (w *world) scheduleDeletion(id string) {
	w.Helper()
	w.must("ScheduleKeyDeletion", &awskms.ScheduleKeyDeletionInput{KeyId: &id})
}

func (w *world) wantState(id string, want types.KeyState) {
	w.Helper()
	if got := w.describe(id).KeyState; got != want {
		w.Errorf("the key is %s, want %s", got, want)
	}
}

func TestDeletionOvertakesChanges(t *testing.T) {
	var id string
	requests := map[string]any{
		"EnableKey":           &awskms.EnableKeyInput{KeyId: &id},
		"EnableKeyRotation":   &awskms.EnableKeyRotationInput{KeyId: &id},
		"ScheduleKeyDeletion": &awskms.ScheduleKeyDeletionInput{KeyId: &id},

		"CreateAlias":  &awskms.CreateAliasInput{AliasName: new("alias/new"), TargetKeyId: &id},
		"UpdateAlias":  &awskms.UpdateAliasInput{AliasName: new("alias/old"), TargetKeyId: &id},
		"ReplicateKey": &awskms.ReplicateKeyInput{KeyId: &id, ReplicaRegion: new("eu-west-1")},
		"CreateGrant": &awskms.CreateGrantInput{
			KeyId: &id, GranteePrincipal: &alice.ARN, Operations: []types.GrantOperation{"Decrypt"},
		},
	}

	shared := newWorld(t, kms.Limits{})
	shared.alias("alias/old", shared.createKey())

	for name, in := range requests {
		t.Run(name, func(t *testing.T) {
			w := shared.with(t)
			id = *w.createPrimary().KeyId

			w.race.Before(t, name, func() { w.scheduleDeletion(id) })
			w.refused(name, in, "KMSInvalidStateException", home.Key(id)+" is pending deletion.")
			w.wantState(id, types.KeyStatePendingDeletion)
		})
	}
}

func TestNewPrimaryOvertakesChanges(t *testing.T) {
	var id string
	requests := map[string]struct {
		in   any
		code string
	}{
		"ReplicateKey": {
			&awskms.ReplicateKeyInput{KeyId: &id, ReplicaRegion: new("eu-north-1")},
			"UnsupportedOperationException",
		},
		"UpdatePrimaryRegion": {
			&awskms.UpdatePrimaryRegionInput{KeyId: &id, PrimaryRegion: new("eu-west-2")},
			"KMSInvalidStateException",
		},
	}

	for name, request := range requests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, kms.Limits{})
			id = *w.createPrimary().KeyId
			w.replicate(id, "eu-west-1")
			w.replicate(id, "eu-west-2")

			w.race.Before(t, name, func() {
				w.must("UpdatePrimaryRegion",
					&awskms.UpdatePrimaryRegionInput{KeyId: &id, PrimaryRegion: new("eu-west-1")})
			})
			w.fails(name, request.in, request.code)

			const want = "REPLICA of eu-west-1 eu-west-2 us-east-1"
			if got := family(w.describe(id)); got != want {
				t.Errorf("the key is a %s, want %s", got, want)
			}
		})
	}
}

// The change must also invalidate the cached copies of a replica that it did not expect.
func TestNewReplicaOvertakesSharedChange(t *testing.T) {
	w := newWorld(t, kms.Limits{})
	id := *w.createPrimary().KeyId
	wantRotation := func(want bool) {
		w.in("eu-west-1", func() {
			for range 2 { // each service has its own cache
				if got := w.rotationStatus(id).KeyRotationEnabled; got != want {
					t.Errorf("the replica's KeyRotationEnabled is %t, want %t", got, want)
				}
			}
		})
	}

	w.race.Before(t, "EnableKeyRotation", func() {
		w.replicate(id, "eu-west-1")
		wantRotation(false)
	})
	w.must("EnableKeyRotation", &awskms.EnableKeyRotationInput{KeyId: &id})
	wantRotation(true)
}

// The permission for an alias's previous key must not apply to the key that it has moved to.
func TestMovedAliasOvertakesChanges(t *testing.T) {
	const alias = "alias/moved"
	var target string
	requests := map[string]struct {
		in   any
		code string
	}{
		"UpdateAlias": {
			&awskms.UpdateAliasInput{AliasName: new(alias), TargetKeyId: &target},
			"AccessDeniedException",
		},
		"DeleteAlias": {&awskms.DeleteAliasInput{AliasName: new(alias)}, "NotFoundException"},
	}

	for name, request := range requests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, kms.Limits{})
			w.alias(alias, w.createKey())
			target = *w.createKey().KeyId
			protected := w.keyWith(statement("Deny", `"*"`, `"kms:`+name+`"`, ""))

			w.race.Before(t, name, func() {
				w.must("DeleteAlias", &awskms.DeleteAliasInput{AliasName: new(alias)})
				w.alias(alias, protected)
			})
			w.fails(name, request.in, request.code)

			if got := *w.describe(alias).KeyId; got != *protected.KeyId {
				t.Errorf("the alias points to %s, want %s", got, *protected.KeyId)
			}
		})
	}
}

// The caller was authorized for the deleted key, not for the new key with its ID.
func TestReplacedKeyOvertakesGrant(t *testing.T) {
	w := newGivenWorld(t)
	k := w.createGiven(&givenInput{id: givenID})

	w.race.Before(t, "CreateGrant", func() {
		w.scheduleDeletion(givenID)
		w.advance(31 * day)
		w.catchUp()
		w.createGiven(&givenInput{id: givenID})
	})
	w.fails("CreateGrant", &awskms.CreateGrantInput{
		KeyId: k.KeyId, GranteePrincipal: &alice.ARN, Operations: []types.GrantOperation{"Decrypt"},
	}, "NotFoundException")

	if grants := w.grants(&awskms.ListGrantsInput{KeyId: k.KeyId}); len(grants) != 0 {
		t.Errorf("the new key has %d grants", len(grants))
	}
}

func TestLastAllowedKeyOvertakesCreation(t *testing.T) {
	w := newWorld(t, kms.Limits{Keys: 1})

	w.race.Before(t, "CreateKey", func() { w.createKey() })
	w.fails("CreateKey", &awskms.CreateKeyInput{}, "LimitExceededException")
}

func TestChangesOvertakeAutomaticRotation(t *testing.T) {
	var id string
	competitors := map[string]any{
		"DisableKey":         &awskms.DisableKeyInput{KeyId: &id},
		"DisableKeyRotation": &awskms.DisableKeyRotationInput{KeyId: &id},
	}

	for name, in := range competitors {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, kms.Limits{})
			k := w.createKey()
			id = *k.KeyId
			w.must("EnableKeyRotation", &awskms.EnableKeyRotationInput{KeyId: &id})
			w.advance(366 * day)

			w.race.Before(t, "RotateKey", func() { w.must(name, in) })
			w.catchUp()

			if *w.describe(id).CurrentKeyMaterialId != *k.CurrentKeyMaterialId {
				t.Error("the key was rotated")
			}
		})
	}
}

func TestReimportOvertakesExpiration(t *testing.T) {
	w := newWorld(t, kms.Limits{})
	id := *w.createExternal().KeyId
	w.bringNew(id, key256(1), start.Add(time.Hour))
	ciphertext := w.encrypt(id, "hello", nil)
	w.advance(2 * time.Hour)

	w.race.Before(t, "DeleteExpiredKeyMaterial", func() { w.bring(w.wrapped(id, key256(1))) })
	w.catchUp()

	if got := w.decrypt(ciphertext, nil); got != "hello" {
		t.Errorf("decrypted %q", got)
	}
}

func TestDeletionOvertakesEndOfCreation(t *testing.T) {
	w := slow(t)
	id := *w.createPrimary().KeyId
	w.must("ReplicateKey", &awskms.ReplicateKeyInput{KeyId: &id, ReplicaRegion: new("eu-west-1")})

	w.in("eu-west-1", func() {
		w.race.Before(t, storagetest.NoEvent, func() { w.scheduleDeletion(id) })
		w.settleAll()
		w.wantState(id, types.KeyStatePendingDeletion)
	})
}
