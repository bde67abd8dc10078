//go:build long

package backup

import (
	"path/filepath"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/s3test"
)

// A pod cannot download a backup, so the doctor's repair must read it from the bucket.
func TestDoctorRepairsKeyFromBucket(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	seal := filepath.Join(t.TempDir(), "seal.key")
	d := newDestination(startExposure(t, "--empty", "--seal-key", seal), server)
	d.origin = " --seal-key " + seal

	key := apitest.CreateKey(t, d.Installation)
	sealed := apitest.EncryptText(t, d.Installation, key)
	d.sh(d.backupCommand())

	d.Stop()
	backups{t: t, i: d.Installation}.change(`UPDATE kms_key SET wrapped = x'' WHERE id = ?`, key)
	d.Up()
	if _, err := d.KMS().Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: sealed}); err == nil {
		t.Fatal("the corrupted key decrypts")
	}

	// The second of these backups finds a newer file that lacks the key, and must not choose it.
	for range 2 {
		d.sh("fails 75 " + d.backupCommand())
	}

	_, check := d.doctorCheck(diagnosis.CheckRecords, "")
	if len(check.Repair) == 0 {
		t.Fatalf("the doctor has no repair: %+v", check)
	}

	// Only pods, and hosts that were set up with keyward setup, supply this flag themselves.
	d.sh(check.Repair[0].Command + " --s3-config " + server.ConfigFile)
	apitest.CheckDecrypts(t, d.Installation, sealed)
}
