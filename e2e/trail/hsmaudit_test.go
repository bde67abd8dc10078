//go:build long

package trail

import (
	"encoding/json"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	trailtypes "github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

// hsmAudit returns the records of an HSM's audit log.
func hsmAudit(t *testing.T, i *keywardtest.Installation, hsm string) []string {
	t.Helper()
	text := i.Shell(t.TempDir(), "keyward admin hsm-audit --hsm "+hsm, "")
	return strings.SplitAfter(strings.TrimSuffix(text, "\n"), "\n\n")
}

// backingKeyOf returns the backing key ID in the CreateKey event of a key.
func backingKeyOf(t *testing.T, i *keywardtest.Installation, key string) string {
	t.Helper()
	created := apitest.LookUp(t, i, cloudtrail.LookupEventsInput{LookupAttributes: []trailtypes.LookupAttribute{
		{AttributeKey: trailtypes.LookupAttributeKeyEventName, AttributeValue: aws.String("CreateKey")},
	}})
	for _, e := range created {
		var record struct {
			ResponseElements    struct{ KeyMetadata struct{ KeyID string } }
			AdditionalEventData struct{ BackingKey string }
		}
		if err := json.Unmarshal([]byte(*e.CloudTrailEvent), &record); err != nil {
			t.Fatal(err)
		}
		if record.ResponseElements.KeyMetadata.KeyID != key {
			continue
		}
		var backing struct{ BackingKeyID string }
		if err := json.Unmarshal([]byte(record.AdditionalEventData.BackingKey), &backing); err != nil {
			t.Fatal(err)
		}
		return backing.BackingKeyID
	}
	t.Fatal("no event of the key's creation")
	return ""
}

// TestBothRecordsJoin searches the HSMs' audit logs for the backing key ID of a CreateKey event. One HSM generated the key and
// the other received it.
func TestBothRecordsJoin(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i := keywardtest.Start(t, keywardtest.Options{})
	id := backingKeyOf(t, i, *exampletest.CreateKey(t, i))
	if id == "" {
		t.Fatal("the event names no backing key")
	}
	opcode := regexp.MustCompile(`(?m)^Opcode : (\S+ \(0x[0-9a-f]+\))$`)
	var opcodes []string
	for _, h := range exampletest.Cluster(t, i).Hsms {
		for _, record := range hsmAudit(t, i, aws.ToString(h.HsmId)) {
			if strings.Contains(record, "\nKey Id : 0x"+id+"\n") {
				opcodes = append(opcodes, opcode.FindStringSubmatch(record)[1])
			}
		}
	}
	slices.Sort(opcodes)
	if want := []string{"CN_GENERATE_KEY (0x17)", "CN_INSERT_MASKED_OBJECT_USER (0xf1)"}; !slices.Equal(opcodes, want) {
		t.Errorf("the HSMs say %q, want %q", opcodes, want)
	}
}

// TestLogOutlivesItsHSM guesses a password several times, which an HSM only counts in memory, and then
// deletes the HSMs, as the repair of a lockout does.
func TestLogOutlivesItsHSM(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i := keywardtest.Start(t, keywardtest.Options{})
	cluster := exampletest.Cluster(t, i)

	i.Shell(t.TempDir(), `for guess in 1 2 3; do
		fails env CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:wrongPassword$guess keyward cloudhsm-cli key list
	done`, "")

	for _, h := range cluster.Hsms {
		in := cloudhsmv2.DeleteHsmInput{ClusterId: cluster.ClusterId, HsmId: h.HsmId}
		must.Get(cloudhsmv2.NewFromConfig(i.Config()).DeleteHsm(t.Context(), &in))
		i.Shell(t.TempDir(), "keyward wait hsms "+*cluster.ClusterId, "")
	}
	wait.For(t, "the removal of the HSMs' directories", func() bool {
		return len(must.Get(filepath.Glob(filepath.Join(i.Data, "hsms", "retired", "*")))) == 0
	})

	failures := 0
	repeated := regexp.MustCompile(`Repeated : (\d+) times`)
	for _, h := range cluster.Hsms {
		for _, record := range hsmAudit(t, i, *h.HsmId) {
			if count := repeated.FindStringSubmatch(record); count != nil {
				failures += must.Get(strconv.Atoi(count[1]))
			} else if strings.Contains(record, "RET_USER_LOGIN_FAILURE") {
				failures++
			}
		}
	}
	if failures != 3 {
		t.Errorf("the archived logs have %d failed logins, want 3", failures)
	}

	i.Shell(t.TempDir(), "fails 1 keyward admin hsm-audit --hsm hsm-aaaaaaaaaaa", "")
}
