//go:build long

package nodes

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"io"
	"net/http"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	trailtypes "github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/jackc/pgx/v5"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/nodes/lease"
	"keyward/internal/operator"
	"keyward/internal/storage/postgrestest"
)

// takeOverTime is three times the time after which another node must do the work of one that was killed or has hung.
const takeOverTime = 3 * lease.Duration

// TestWorkIsDoneOnce moves the clock of three nodes by a year while the one that changes due keys is stopped. Another one must do the work,
// and the first must not do it again when it goes on. A node that gets SIGTERM gives its lease back before it ends.
func TestWorkIsDoneOnce(t *testing.T) {
	database := postgrestest.Database(t, "")
	nodes := keywardtest.Nodes(t, database, 3, keywardtest.Options{Args: []string{"--dev"}})
	const each = 4
	keys := dueKeys(t, nodes[0].KMS(), each)
	first, others := holder(t, nodes)
	signal := func(s syscall.Signal) {
		if err := syscall.Kill(first.PID(), s); err != nil {
			t.Error(err)
		}
	}
	signal(syscall.SIGSTOP)
	stopped := time.Now()
	t.Cleanup(func() { signal(syscall.SIGCONT) }) // before the node is ended
	move := operator.AdvanceClockInput{Seconds: aws.Int64(366 * 24 * 3600)}
	if err := operatorclient.New(others[0].Config()).Call(t.Context(), "AdvanceClock", &move, nil); err != nil {
		t.Fatal(err)
	}
	done := func(at *keywardtest.Installation) (all bool) {
		all = true
		for event, wanted := range keys {
			all = all && len(happened(t, at, event)) >= len(wanted)
		}
		return all
	}
	others[0].Await("the work of a stopped node", func() bool { return done(others[0]) })
	if took := time.Since(stopped); took > takeOverTime {
		t.Errorf("another node did the work after %v", took)
	} else {
		t.Logf("another node did the work after %v", took)
	}
	signal(syscall.SIGCONT)
	first.Await("the node to go on", func() bool { return !holds(t, first) })

	second, rest := holder(t, others)
	id := keys["RotateKey"][0]
	stopHolder(t, database, second)
	if _, err := rest[0].KMS().RotateKeyOnDemand(t.Context(), &kms.RotateKeyOnDemandInput{KeyId: &id}); err != nil {
		t.Fatal(err)
	}
	rest[0].Await("the work of a node that ended", func() bool {
		page, err := rest[0].KMS().ListKeyRotations(t.Context(), &kms.ListKeyRotationsInput{KeyId: &id})
		return err == nil && len(page.Rotations) == 2
	})
	for event, wanted := range keys {
		count := happened(t, rest[0], event)
		for n, id := range wanted {
			want := 1
			if event == "RotateKey" && n == 0 {
				want = 2 // also on demand
			}
			if count[id] != want {
				t.Errorf("%s of key %s: %d times", event, id, count[id])
			}
		}
	}
}

// stopHolder ends the node that changes due keys. Its lease must be over when the process has ended.
func stopHolder(t *testing.T, database string, node *keywardtest.Installation) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), database)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close(t.Context()) }() // it only reads
	var token int64
	if err := conn.QueryRow(t.Context(), `SELECT token FROM lease WHERE name = 'keys'`).Scan(&token); err != nil {
		t.Fatal(err)
	}
	node.Stop()
	var held bool
	err = conn.QueryRow(t.Context(), `SELECT token = $1 AND until > clock_timestamp() FROM lease WHERE name = 'keys'`, token).Scan(&held)
	if err != nil {
		t.Fatal(err)
	}
	if held && !releaseTimedOut.MatchString(node.Log()) {
		t.Error("a node has ended without giving its lease back")
	}
}

// releaseTimedOut matches the log of a node that did not wait any longer for a slow database.
var releaseTimedOut = regexp.MustCompile(`giving leases back failed.*(deadline exceeded|timeout)`)

// dueKeys creates keys that will be rotated, deleted, or lose their material within a year. It returns their IDs by the names of the
// events.
func dueKeys(t *testing.T, c *kms.Client, each int) map[string][]string {
	t.Helper()
	create := func(origin types.OriginType) *string {
		made, err := c.CreateKey(t.Context(), &kms.CreateKeyInput{Origin: origin})
		must.Do(t, err)
		return made.KeyMetadata.KeyId
	}
	keys := map[string][]string{}
	for range each {
		id := create(types.OriginTypeAwsKms)
		_, err := c.EnableKeyRotation(t.Context(), &kms.EnableKeyRotationInput{KeyId: id})
		must.Do(t, err)
		keys["RotateKey"] = append(keys["RotateKey"], *id)

		id = create(types.OriginTypeAwsKms)
		_, err = c.ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: id})
		must.Do(t, err)
		keys["DeleteKey"] = append(keys["DeleteKey"], *id)

		id = create(types.OriginTypeExternal)
		p, err := c.GetParametersForImport(t.Context(), &kms.GetParametersForImportInput{
			KeyId: id, WrappingAlgorithm: types.AlgorithmSpecRsaesOaepSha256, WrappingKeySpec: types.WrappingKeySpecRsa2048,
		})
		must.Do(t, err)
		public, err := x509.ParsePKIXPublicKey(p.PublicKey)
		must.Do(t, err)
		wrapped, err := rsa.EncryptOAEP(sha256.New(), rand.Reader, public.(*rsa.PublicKey), make([]byte, 32), nil)
		must.Do(t, err)
		_, err = c.ImportKeyMaterial(t.Context(), &kms.ImportKeyMaterialInput{
			KeyId: id, ImportToken: p.ImportToken, EncryptedKeyMaterial: wrapped, ValidTo: aws.Time(time.Now().Add(30 * 24 * time.Hour)),
		})
		must.Do(t, err)
		keys["DeleteExpiredKeyMaterial"] = append(keys["DeleteExpiredKeyMaterial"], *id)
	}
	return keys
}

// happened returns how often an event happened to each key.
func happened(t *testing.T, at *keywardtest.Installation, event string) map[string]int {
	t.Helper()
	count := map[string]int{}
	patient := func(o *cloudtrail.Options) { // AWS's quota is two lookups a second
		o.Retryer = retry.NewStandard(func(o *retry.StandardOptions) { o.MaxAttempts = 20 })
	}
	pages := cloudtrail.NewLookupEventsPaginator(cloudtrail.NewFromConfig(at.Config(), patient), &cloudtrail.LookupEventsInput{
		LookupAttributes: []trailtypes.LookupAttribute{{AttributeKey: trailtypes.LookupAttributeKeyEventName, AttributeValue: &event}},
	})
	for pages.HasMorePages() {
		page, err := pages.NextPage(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range page.Events {
			arn := aws.ToString(e.Resources[0].ResourceName)
			count[arn[strings.LastIndex(arn, "/")+1:]]++
		}
	}
	return count
}

// holder returns the node that changes due keys, and the others.
func holder(t *testing.T, nodes []*keywardtest.Installation) (first *keywardtest.Installation, others []*keywardtest.Installation) {
	t.Helper()
	nodes[0].Await("a node to take the lease", func() bool {
		first, others = nil, nil
		for _, node := range nodes {
			if first == nil && holds(t, node) {
				first = node
			} else {
				others = append(others, node)
			}
		}
		return first != nil
	})
	return first, others
}

// holds reports whether a node has the lease for changes of due keys.
func holds(t *testing.T, node *keywardtest.Installation) bool {
	t.Helper()
	return strings.Contains(metrics(t, node), `keyward_lease_held{lease="keys"} 1`)
}

func metrics(t *testing.T, node *keywardtest.Installation) string {
	t.Helper()
	answer, err := http.Get(node.Endpoint + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(answer.Body)
	_ = answer.Body.Close() // read
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
