//go:build long

package machines

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	trailtypes "github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/jackc/pgx/v5"

	"keyward/internal/services/network/ec2client"
)

// TestRestarts restarts one machine after the other, as an upgrade does. Then it changes the cluster while the leases move.
func TestRestarts(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	witness := s.Join("")
	s.Ask(witness)
	end := s.keepUsing(witness)
	for _, n := range s.Others(witness) {
		n.Stop()
		s.MustCreate(witness)
		n.Up()
		if active := s.Active(); active != 3 {
			t.Errorf("a machine is ready with %d active HSMs", active)
		}
	}
	end()
	s.takeTurns()
}

// TestStopWhileCreating stops a node while CreateKey waits for a frozen HSM. The node must answer the call, record its event and exit with
// status 0.
func TestStopWhileCreating(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	database, err := pgx.Connect(t.Context(), s.Database)
	s.Must(err)
	defer func() { _ = database.Close(t.Context()) }()
	lost := s.holder("clusters")
	s.Ask(s.Others(lost)[0])
	s.awaitSessions(3, s.Nodes[0])
	witness := s.Others(lost)[1]
	resume := sync.OnceFunc(witness.Pause()) // otherwise it would exclude the frozen HSM
	defer resume()
	defer lost.Freeze()()
	answered := make(chan error, 1)
	go func() {
		_, err := s.Create(s.Nodes[0].Installation.KMS())
		answered <- err
	}()
	s.Await("CreateKey to begin", func() (begun bool) {
		s.Must(database.QueryRow(t.Context(), "SELECT count(*) > 0 FROM unclaimed_backing_key").Scan(&begun))
		return begun || len(answered) > 0
	})
	s.Nodes[0].Stop()
	if err := <-answered; !errors.As(err, new(*types.DependencyTimeoutException)) {
		t.Errorf("CreateKey: %v", err)
	}
	resume()
	witness.Await("the event of the failed call", func() bool {
		page, err := cloudtrail.NewFromConfig(witness.Config()).LookupEvents(t.Context(), &cloudtrail.LookupEventsInput{
			LookupAttributes: []trailtypes.LookupAttribute{{AttributeKey: trailtypes.LookupAttributeKeyEventName, AttributeValue: aws.String("CreateKey")}},
		})
		return err == nil && slices.ContainsFunc(page.Events, func(e trailtypes.Event) bool {
			return strings.Contains(*e.CloudTrailEvent, `"errorCode":"DependencyTimeoutException"`)
		})
	})
}

// takeTurns creates HSMs and keys while the node that manages HSMs restarts. Nothing may be lost, and nothing left behind.
func (s *site) takeTurns() {
	id, interfaces := s.Cluster().ClusterId, s.interfaces()
	var keys []string
	for range choose(2, 100) {
		holder := s.holder("clusters")
		s.Ask(s.Others(holder)[0])
		client := s.Nodes[0].CloudHSM()
		made, err := client.CreateHsm(s.Context(), &cloudhsmv2.CreateHsmInput{ClusterId: id, AvailabilityZone: aws.String("us-east-1b")})
		s.Must(err)
		holder.Terminate()
		s.Await("a new key", func() bool { // right after another HSM has left, the rest may need a takeover
			key, err := s.Create(s.Nodes[0].KMS())
			if err == nil {
				keys = append(keys, key)
			}
			return err == nil
		})
		holder.Wait()
		holder.Up()
		s.AwaitActive(4)
		_, err = client.DeleteHsm(s.Context(), &cloudhsmv2.DeleteHsmInput{ClusterId: id, HsmId: made.Hsm.HsmId})
		s.Must(err)
		s.Await("the HSM to be deleted", func() bool { return len(s.Cluster().Hsms) == 3 })
	}
	for _, key := range keys {
		s.Must(s.Use(s.Nodes[0].KMS(), key))
	}
	if left := s.interfaces(); !slices.Equal(left, interfaces) {
		s.Errorf("the network interfaces were %v, and are %v", interfaces, left)
	}
	backups := 0
	for pages := cloudhsmv2.NewDescribeBackupsPaginator(s.Nodes[0].CloudHSM(), &cloudhsmv2.DescribeBackupsInput{}); pages.HasMorePages(); {
		page, err := pages.NextPage(s.Context())
		s.Must(err)
		backups += len(slices.DeleteFunc(page.Backups, func(b hsmtypes.Backup) bool { return b.BackupState != hsmtypes.BackupStateReady }))
	}
	if backups <= len(keys) {
		s.Errorf("%d backups after the activation and %d deleted HSMs", backups, len(keys))
	}
}

// interfaces returns the sorted IDs of all network interfaces.
func (s *site) interfaces() []string {
	var found struct {
		IDs []string `xml:"networkInterfaceSet>item>networkInterfaceId"`
	}
	s.Must(ec2client.New(s.Nodes[0].Config()).Call(s.Context(), "DescribeNetworkInterfaces", nil, &found))
	if len(found.IDs) == 0 {
		s.Fatal("there are no network interfaces")
	}
	return slices.Sorted(slices.Values(found.IDs))
}
