package operator

import (
	"context"
	"errors"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/cloudhsm/hosts"
)

// Machines are the machines that run the HSMs of `keyward serve`.
type Machines interface {
	Machines() []hosts.Status
	Find(name string) (hosts.Status, bool)
	// Remove removes a machine that will not return.
	Remove(ctx context.Context, id string) error
}

// hasNodes reports whether nodes of `keyward serve` run the installation.
func (s *HSMService) hasNodes() bool { return s.Machines != nil }

func (s *HSMService) listMachines(context.Context, *operation.Call, *ListMachinesInput) (*ListMachinesOutput, error) {
	out := &ListMachinesOutput{Machines: []Machine{}}
	if s.Machines == nil {
		return out, nil
	}
	for _, m := range s.Machines.Machines() {
		state := "away"
		if m.Ready {
			state = "ready"
		}
		out.Machines = append(out.Machines, Machine{
			MachineId: &m.ID, Name: &m.Name, Label: &m.Label, Address: &m.Address, Zone: &m.Zone, State: &state,
			HsmIds: append([]string{}, m.Hsms...), Fault: machineFault(m.Fault), BootId: operation.Optional(m.BootID),
		})
	}
	return out, nil
}

// likeListMachines makes the row need keyward:ListMachines in the first account, but not as a power: any wildcard allows it.
func (s *HSMService) likeListMachines(row operation.Row) operation.Row {
	return row.WithResources(func(_ context.Context, c *operation.Call, _ any) ([]operation.Resource, error) {
		if !s.inFirstAccount(c) {
			return nil, denied(c, "ListMachines", onlyFirstAccount)
		}
		return []operation.Resource{{ARN: "*", Action: SigningName + ":ListMachines"}}, nil
	})
}

// listHsmMachines is listMachines without the HSMs of other accounts. The doctor and the console need no more to examine a cluster.
func (s *HSMService) listHsmMachines(ctx context.Context, c *operation.Call, in *ListMachinesInput) (*ListMachinesOutput, error) {
	out, err := s.listMachines(ctx, c, in)
	if err != nil {
		return nil, err
	}
	for n, m := range out.Machines {
		own := []string{}
		for _, id := range m.HsmIds {
			cluster, err := s.Clusters.ClusterOf(ctx, id)
			if fault.UnlessNoProof(err) != nil && !errors.Is(err, fault.ErrNotFound) {
				return nil, err
			}
			if err == nil && cluster.Scope.Account == c.Caller.Account {
				own = append(own, id)
			}
		}
		out.Machines[n].HsmIds = own
		if m.Fault != nil && *m.Fault.Code == hosts.FaultStart { // the HSM may be another account's; its owner has the error in its StateMessage
			m.Fault.Message = new("Host " + *m.Label + " cannot start an HSM.")
		}
	}
	return out, nil
}

func machineFault(f hosts.Fault) *MachineFault {
	if f.Code == "" {
		return nil
	}
	return &MachineFault{Code: &f.Code, Message: aws.String(strings.ToUpper(f.Cause[:1]) + f.Cause[1:] + "."), Remedy: &f.Remedy}
}

// forgetMachine lets the HSMs of a machine be made anew on others.
func (s *HSMService) forgetMachine(ctx context.Context, _ *operation.Call, in *ForgetMachineInput) (*operation.Void, error) {
	if s.Machines == nil {
		return nil, fault.New("ConflictException", "This installation runs its HSMs locally and has no separate HSM hosts.")
	}
	m, known := s.Machines.Find(*in.Machine)
	if !known {
		return nil, fault.New("NotFoundException", "No HSM host is named %s.", *in.Machine)
	}
	if m.Ready {
		return nil, fault.New("ConflictException", "%s is still running. To take it out of service, stop its node first.", m.Label)
	}
	var remaining []string // other machines may have been forgotten before
	for _, other := range s.Machines.Machines() {
		if other.ID != m.ID {
			remaining = append(remaining, other.Hsms...)
		}
	}
	lost, err := s.Clusters.Losses(ctx, remaining)
	if err != nil {
		return nil, err
	}
	if len(lost) > 0 && !aws.ToBool(in.AcceptLoss) {
		backups := make([]string, len(lost))
		for n, c := range lost {
			backups[n] = c.Describe()
		}
		return nil, fault.New("DataLossException", "Only %s has the newest users and keys of %d cluster(s). "+
			"Changes since their latest backups would be lost: %s.",
			m.Label, len(lost), strings.Join(backups, "; "))
	}
	for _, c := range lost {
		if err := s.Clusters.StartAgain(ctx, c); err != nil {
			return nil, err
		}
	}
	return nil, s.Machines.Remove(ctx, m.ID)
}
