//go:build long

package doctor

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
)

const alias = "alias/shop"

// oneKey examines the way to a KMS key that cannot be used for reasons of its own.
func oneKey(t *testing.T, i *keywardtest.Installation) {
	client := i.KMS()
	stores, err := client.DescribeCustomKeyStores(t.Context(), &kms.DescribeCustomKeyStoresInput{})
	if err != nil {
		t.Fatal(err)
	}
	made, err := client.CreateKey(t.Context(), &kms.CreateKeyInput{Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: stores.CustomKeyStores[0].CustomKeyStoreId})
	if err != nil {
		t.Fatal(err)
	}
	id := made.KeyMetadata.KeyId
	if _, err := client.CreateAlias(t.Context(), &kms.CreateAliasInput{AliasName: aws.String(alias), TargetKeyId: id}); err != nil {
		t.Fatal(err)
	}
	if k, status := examineKey(t, i, nil); status != 0 || k.Links[0].Name != diagnosis.LinkKey || k.Links[0].State != diagnosis.StateWell {
		t.Errorf("a usable key: status %d, %+v", status, k.Links[0])
	}

	_, variables := user(t, i, "outsider", fmt.Sprintf(everythingBut, "kms:Encrypt"))
	if k, status := examineKey(t, i, variables); status != 1 || k.Findings[0].Id != "key-denied" || !strings.Contains(k.Findings[0].Evidence[0].Text, "kms:Encrypt") {
		t.Errorf("without permission: status %d, %+v", status, k.Findings)
	}

	if _, err := client.DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: id}); err != nil {
		t.Fatal(err)
	}
	repairKey(t, i, "key-disabled")
	if _, err := client.ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: id}); err != nil {
		t.Fatal(err)
	}
	repairKey(t, i, "key-pending-deletion")
}

// repairKey expects a finding about the key and carries out its repair.
func repairKey(t *testing.T, i *keywardtest.Installation, id string) {
	t.Helper()
	k, status := examineKey(t, i, nil)
	if status != 1 || len(k.Findings) != 1 || k.Findings[0].Id != id {
		t.Fatalf("status %d, %v instead of %s", status, ids(k), id)
	}
	paste(t, i, k.Repair)
	if k, status := examineKey(t, i, nil); status != 0 {
		t.Errorf("after the repair of %s: status %d, %v", id, status, ids(k))
	}
}

func examineKey(t *testing.T, i *keywardtest.Installation, variables []string) (diagnosis.KeyStore, int) {
	t.Helper()
	out, status := run(t, i, variables, "doctor", "--json", "--key", alias)
	var report diagnosis.Report
	if err := json.Unmarshal([]byte(out), &report); err != nil || len(report.KeyStores) != 1 {
		t.Fatalf("%v\n%s", err, out)
	}
	return report.KeyStores[0], status
}
