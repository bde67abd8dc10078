package operator

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/google/uuid"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/diagnosis"
	"keyward/internal/hsm/addressbook"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

// auditLogTime bounds the reading of one page of an HSM's audit log.
const auditLogTime = 10 * time.Second

// onHsm makes the row ask for permission on the cluster of the HSM that the input names by its member HsmId.
func (s *HSMService) onHsm(row operation.Row) operation.Row {
	return row.WithResources(func(ctx context.Context, c *operation.Call, in any) ([]operation.Resource, error) {
		id := reflect.ValueOf(in).Elem().FieldByName("HsmId").Interface().(*string)
		cluster, err := s.clusterOf(ctx, c, *id)
		if _, absent := fault.As(err); absent {
			return []operation.Resource{{ARN: "*"}}, nil // unauthorized callers must not learn that it does not exist
		}
		if err != nil {
			return nil, err
		}
		return []operation.Resource{resourceOf(cluster)}, nil
	})
}

// resourceOf returns a cluster as policies see it.
func resourceOf(cluster *cloudhsm.Cluster) operation.Resource {
	keys := operation.Keys{}
	for _, t := range cluster.Tags {
		keys.ResourceTag(aws.ToString(t.Key), aws.ToString(t.Value))
	}
	return operation.Resource{ARN: cluster.ARN(), Owner: cluster.Scope.Account, Keys: keys}
}

// clusterOf finds the cluster of an HSM. HSMs of other accounts exist only for callers who may use the operation as a power.
func (s *HSMService) clusterOf(ctx context.Context, c *operation.Call, hsmID string) (*cloudhsm.Cluster, error) {
	cluster, err := s.Clusters.ClusterOf(ctx, hsmID)
	if err != nil && !errors.Is(err, fault.ErrNotFound) {
		return nil, err
	}
	visible := func() bool { return cluster.Scope.Account == c.Caller.Account || s.mayUse(c, resourceOf(cluster)) }
	if err != nil || !visible() {
		return nil, fault.New("NotFoundException", "HSM %s does not exist.", hsmID)
	}
	return cluster, nil
}

// about finds the HSM's cluster and notes it in the call's event, of which the cluster's account gets a copy.
func (s *HSMService) about(ctx context.Context, c *operation.Call, hsmID string) error {
	cluster, err := s.clusterOf(ctx, c, hsmID)
	if err != nil {
		return err
	}
	c.AddResource("AWS::CloudHSM::Cluster", cluster.ARN())
	if owner := cluster.Scope.Account; owner != c.Caller.Account {
		c.Event.Share(owner, uuid.NewString)
	}
	return nil
}

// getHsmAuditLog reads a page of the HSM's own log. A token is the number of the next record.
func (s *HSMService) getHsmAuditLog(ctx context.Context, c *operation.Call, in *GetHsmAuditLogInput) (*GetHsmAuditLogOutput, error) {
	from := uint64(0)
	if in.NextToken != nil {
		var err error
		if from, err = strconv.ParseUint(*in.NextToken, 10, 64); err != nil {
			return nil, fault.New("ValidationException", "Invalid NextToken.")
		}
	}
	if err := s.about(ctx, c, *in.HsmId); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, auditLogTime)
	defer cancel()
	page, err := s.HSMs.AuditLog(ctx, *in.HsmId, from)
	if newest := uint64(aws.ToInt64(in.Newest)); err == nil && in.NextToken == nil && newest > 0 && page.Next > newest {
		page, err = s.HSMs.AuditLog(ctx, *in.HsmId, page.Next-newest)
	}
	if err != nil {
		return nil, hsmFault(err, "HSM %s is not responding. See the cluster's StateMessage for the cause.", *in.HsmId)
	}
	out := &GetHsmAuditLogOutput{Records: make([]string, len(page.Records)), Entries: make([]diagnosis.LogEntry, len(page.Records))}
	out.KmsuserFailedLogins = s.HSMs.Health(*in.HsmId).Status.WrongPasswords["kmsuser"]
	for n := range page.Records {
		out.Records[n], out.Entries[n] = page.Records[n].String(), diagnosis.NewLogEntry(*in.HsmId, &page.Records[n])
	}
	if n := len(page.Records); n > 0 && page.Records[n-1].Sequence+1 < page.Next {
		out.NextToken = aws.String(strconv.FormatUint(page.Records[n-1].Sequence+1, 10))
	}
	return out, nil
}

// acceptHsmLoss lets an HSM go on without data that it lost.
func (s *HSMService) acceptHsmLoss(ctx context.Context, c *operation.Call, in *AcceptHsmLossInput) (*operation.Void, error) {
	if err := s.about(ctx, c, *in.HsmId); err != nil {
		return nil, err
	}
	if err := s.Clusters.PrepareLoss(ctx, *in.HsmId); err != nil {
		return nil, err
	}
	if err := s.HSMs.AcceptLoss(*in.HsmId); err != nil {
		return nil, fault.New("ConflictException", "%s", err)
	}
	return nil, nil
}

// getHsmAddresses lists where the HSMs of the caller's account listen.
func (s *HSMService) getHsmAddresses(ctx context.Context, c *operation.Call, _ *GetHsmAddressesInput) (*GetHsmAddressesOutput, error) {
	book := s.HSMs.Addresses()
	out := &GetHsmAddressesOutput{Hsms: []HsmAddress{}, Supervisor: aws.String(book.Supervisor())}
	if !s.hasNodes() {
		out.LoopbackIds = addressbook.LoopbackIDs()
	}
	for _, e := range book.Entries() {
		cluster, err := s.Clusters.ClusterOf(ctx, e.HsmID)
		if errors.Is(err, fault.ErrNotFound) || errors.Is(err, fault.ErrNoProof) {
			continue // deleted meanwhile, or its owner is unknown
		}
		if err != nil {
			return nil, err
		}
		if cluster.Scope.Account == c.Caller.Account {
			out.Hsms = append(out.Hsms, HsmAddress{&e.HsmID, &e.ClusterID, &e.IP, aws.String(e.Listens[hsmproto.ClientPort]), aws.String(cmp.Or(e.Supervisor, book.Supervisor()))})
			if e.Supervisor != "" && e.Supervisor != book.Supervisor() {
				out.Supervisor = nil
			}
		}
	}
	return out, nil
}
