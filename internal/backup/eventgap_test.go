package backup

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
)

func TestDoctorNoticesEventsThatNoBackupHas(t *testing.T) {
	t.Parallel()
	const team = "444455556666"
	s := startSite(t)

	var created operator.CreateAccountOutput
	s.call("CreateAccount", &operator.CreateAccountInput{AccountId: new(team)}, &created)
	config := s.client.Copy()
	key := created.AccessKey
	config.Credentials = credentials.NewStaticCredentialsProvider(*key.AccessKeyId, *key.SecretAccessKey, "")
	client := kms.NewFromConfig(config)
	id := must.Value(client.CreateKey(t.Context(), nil))(t).KeyMetadata.KeyId

	s.call("PutTrailRetention", &operator.PutTrailRetentionInput{BackupBytes: new(int64(operator.MinBackupBytes))}, nil)
	s.backUp()
	if s.backUp(); len(s.checks(diagnosis.CheckRetention)) > 0 {
		t.Fatalf("without traffic, the doctor reports %+v", s.checks(diagnosis.CheckRetention))
	}

	// These events take about 1.5 MB.
	awaitNextSecond(t)
	for range 400 {
		context := map[string]string{"padding": randomText(6000)}
		in := &kms.EncryptInput{KeyId: id, Plaintext: []byte("a"), EncryptionContext: context}
		must.Value(client.Encrypt(t.Context(), in))(t)
	}

	s.call("DeliverTrail", &operator.DeliverTrailInput{}, nil)
	s.backUp()
	got := s.checks(diagnosis.CheckRetention)
	if len(got) != 1 || got[0].State != diagnosis.StateAtRisk || !strings.Contains(fmt.Sprint(got[0].Repair), team) {
		t.Fatalf("after the burst, the doctor reports %+v", got)
	}

	r := s.request()
	r.EventsSince = time.Now().AddDate(0, 0, -1)
	must.Value(Write(t.Context(), r))(t)
	if got := s.checks(diagnosis.CheckRetention); len(got) > 0 {
		t.Errorf("after the repair, the doctor reports %+v", got)
	}
}

// randomText hardly compresses.
func randomText(length int) string {
	var text strings.Builder
	for text.Len() < length {
		text.WriteString(rand.Text())
	}
	return text.String()
}
