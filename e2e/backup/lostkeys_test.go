//go:build long

package backup

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/s3test"
)

// TestLostKeyInABucket loses key material until only backup files have it, and then gets it back.
func TestLostKeyInABucket(t *testing.T) {
	t.Parallel()
	d := newDestination(startExposure(t, "--dev"), s3test.Start(t))
	key := exampletest.CreateKey(t, d.Installation)
	ciphertext := apitest.EncryptText(t, d.Installation, key)

	nightly := "keyward admin backup --check --keep 1 --to " + d.to + d.flags()
	overwrite := "keyward admin backup --to s3://backups/fixed/nightly.kwb" + d.flags()
	lastCopy := d.sh(nightly)
	d.sh(overwrite)

	d.sh(`password=$KEYWARD_DATA/ExampleKeyStore/admin-password
		arn=$(aws kms describe-key --key-id ` + *key + ` --query KeyMetadata.Arn --output text)
		keyward key-store exec ExampleKeyStore --yes --password-file "$password" -- key delete --filter "attr.label=$arn"`)
	keywardtest.WantTexts(t, d.sh(nightly+" 2>&1"), *key, lastCopy)

	d.sh("keyward clock advance 100d")
	d.Await("the cluster backups to expire", func() bool {
		d.sh("keyward clock advance 8d")
		return d.sh(nightly+" >/dev/null; keyward admin restore --check --json "+d.to+d.flags()+
			` | jq '.lostKeys | length == 1 and (.[0].what | contains("backup-") | not)'`) == "true"
	})
	if files := d.files(""); len(files) != 2 || files[0] != lastCopy {
		t.Errorf("--keep 1 leaves %v, want %s and the newest", files, lastCopy)
	}
	keywardtest.WantTexts(t, apitest.Scrape(t, d.Installation), "\nkeyward_lost_keys{account=\"111122223333\"} 1\n")

	d.sh(overwrite + "; " + overwrite)
	saved, err := d.storage.List(t.Context(), "s3://backups/fixed")
	if err != nil || len(saved) != 2 {
		t.Fatalf("overwriting leaves %v, %v", saved, err)
	}

	d.sh("echo | keyward admin restore-keys --missing --key " + *key + " --file " + saved[0] + d.flags())
	d.Await("the key", func() bool {
		_, err := d.KMS().Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: ciphertext})
		return err == nil
	})

	d.sh(nightly)
	if files := d.files(""); len(files) != 1 {
		t.Errorf("after the repair, --keep 1 leaves %v", files)
	}
	d.sh(`metrics=$(curl -sf "$AWS_ENDPOINT_URL/metrics"); fails grep '^keyward_lost_keys' <<<"$metrics"`)
}
