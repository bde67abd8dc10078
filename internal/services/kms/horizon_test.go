package kms_test

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	awskms "github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/services/kms"
)

func TestKeysWaitForTheHorizon(t *testing.T) {
	w := newWorld(t, kms.Limits{})
	catchUp := func(wantHeld int) {
		t.Helper()
		if err := w.service.Life.CatchUp(t.Context()); err != nil {
			t.Fatal(err)
		}
		if held, err := w.service.Life.HeldBack(t.Context()); err != nil || len(held) != wantHeld {
			t.Fatalf("%d keys are held back instead of %d: %v", len(held), wantHeld, err)
		}
	}
	imported := w.createExternal()
	w.bringNew(*imported.KeyId, key256(1), start.Add(day))
	blob := w.encrypt(*imported.KeyId, "x", nil)
	doomed := make([]*string, 101) // more than a batch
	for n := range doomed {
		doomed[n] = w.createKey().KeyId
		w.must("ScheduleKeyDeletion", &awskms.ScheduleKeyDeletionInput{KeyId: doomed[n], PendingWindowInDays: aws.Int32(7)})
	}
	rotating := w.createKey()
	w.must("EnableKeyRotation", &awskms.EnableKeyRotationInput{KeyId: rotating.KeyId, RotationPeriodInDays: aws.Int32(90)})

	w.gap = 100 * day
	w.advance(w.gap)
	catchUp(len(doomed) + 1)
	w.must("CancelKeyDeletion", &awskms.CancelKeyDeletionInput{KeyId: doomed[0]})
	w.refused("Decrypt", &awskms.DecryptInput{CiphertextBlob: blob}, "KMSInvalidStateException", *imported.Arn+" is pending import.")
	if *w.describe(*rotating.KeyId).CurrentKeyMaterialId == *rotating.CurrentKeyMaterialId {
		t.Error("the keys that wait have held up a rotation")
	}

	w.advance(-w.gap) // the clock is corrected
	w.gap = 0
	catchUp(0)
	w.decrypt(blob, nil)

	w.advance(8 * day)
	catchUp(0)
	if n := len(w.events("DeleteKey")); n != len(doomed)-1 {
		t.Errorf("%d keys were deleted", n)
	}
}
