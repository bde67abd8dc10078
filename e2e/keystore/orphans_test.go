//go:build long

package keystore

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	trailtypes "github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/must"
	api "keyward/internal/operator"
)

// TestDeleteOrphanedKeyMaterial deletes an orphan in each stable state, the last one under traffic.
func TestDeleteOrphanedKeyMaterial(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--dev"}})
	term := exampletest.NewTerminal(t, i, t.TempDir())
	owner := exampletest.NewOwner(t, i)
	live := exampletest.CreateKey(t, i)

	var orphans []string
	for range 3 {
		out := must.Value(i.KMS().ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{
			KeyId: exampletest.CreateKey(t, i),
		}))(t)
		orphans = append(orphans, *out.KeyId)
	}
	slices.Sort(orphans)

	owner.Disconnect()
	term.Run("keyward clock advance 31d")
	i.Await("the deletions", func() bool { return len(eventsNamed(t, i, "DeleteKey")) == 3 })
	deleteFirstOrphan(t, i, orphans)
	if state := term.Describe(live).KeyState; state != types.KeyStateUnavailable {
		t.Errorf("a key in the disconnected key store is %s", state)
	}

	owner.Update("password1")
	owner.Connect(types.ConnectionStateTypeFailed, types.ConnectionErrorCodeTypeInvalidCredentials)
	term.Run("admin cloudhsm-cli user change-password --username kmsuser --role crypto-user --password password1")
	deleteFirstOrphan(t, i, orphans[1:])

	owner.Disconnect()
	owner.Connect(types.ConnectionStateTypeConnected, "")
	stop := apitest.Load(t, i, *live, 4)
	deleteFirstOrphan(t, i, orphans[2:])
	if stop() == 0 {
		t.Error("there was no traffic")
	}
}

// deleteFirstOrphan also checks the list of orphans, the connection state and the audit event.
func deleteFirstOrphan(t *testing.T, i *keywardtest.Installation, orphans []string) {
	t.Helper()
	client := operatorclient.New(i.Config())
	store := exampletest.Store(t, i)

	var listed api.ListOrphanedKeyMaterialOutput
	list := &api.ListOrphanedKeyMaterialInput{CustomKeyStoreId: store.CustomKeyStoreId}
	must.Do(t, client.Call(t.Context(), "ListOrphanedKeyMaterial", list, &listed))
	if !slices.Equal(listed.KeyArns, orphans) || len(listed.Kept) > 0 {
		t.Fatalf("listed %+v, want %v", listed, orphans)
	}

	in := &api.DeleteOrphanedKeyMaterialInput{CustomKeyStoreId: store.CustomKeyStoreId, KeyArn: &orphans[0]}
	for _, want := range []bool{true, false} {
		var out api.DeleteOrphanedKeyMaterialOutput
		must.Do(t, client.Call(t.Context(), "DeleteOrphanedKeyMaterial", in, &out))
		if out.Deleted != want {
			t.Errorf("Deleted is %t, want %t", out.Deleted, want)
		}
	}
	if state := exampletest.Store(t, i).ConnectionState; state != store.ConnectionState {
		t.Errorf("the key store changed from %s to %s", store.ConnectionState, state)
	}

	i.Await("the audit event", func() bool {
		return slices.ContainsFunc(eventsNamed(t, i, "DeleteOrphanedKeyMaterial"), func(e trailtypes.Event) bool {
			var record struct {
				RequestParameters   struct{ KeyArn string }
				ResponseElements    struct{ Deleted bool }
				AdditionalEventData struct{ BackingKeyId string }
			}
			must.Do(t, json.Unmarshal([]byte(*e.CloudTrailEvent), &record))
			return record.RequestParameters.KeyArn == orphans[0] && record.ResponseElements.Deleted &&
				record.AdditionalEventData.BackingKeyId != ""
		})
	})
}

func eventsNamed(t *testing.T, i *keywardtest.Installation, name string) []trailtypes.Event {
	t.Helper()
	return apitest.LookUp(t, i, cloudtrail.LookupEventsInput{
		LookupAttributes: []trailtypes.LookupAttribute{
			{AttributeKey: trailtypes.LookupAttributeKeyEventName, AttributeValue: &name},
		},
	})
}
