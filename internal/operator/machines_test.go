package operator

import (
	"strings"
	"testing"

	"keyward/internal/services/cloudhsm/hosts"
)

// oneMachine is an installation's only machine.
type oneMachine struct {
	*hosts.Fleet
	status hosts.Status
}

func (o oneMachine) Machines() []hosts.Status { return []hosts.Status{o.status} }

func TestFaultsNameNoHsmOfOthers(t *testing.T) {
	const theirs = "hsm-abcdefghijk"
	s := &HSMService{Machines: oneMachine{status: hosts.Status{
		Label: "kms1", Fault: hosts.Fault{Code: hosts.FaultStart, Cause: "the machine kms1 cannot start the HSM " + theirs + ": the disk is full"},
	}}}
	all, err := s.listMachines(t.Context(), nil, nil)
	if err != nil || !strings.Contains(*all.Machines[0].Fault.Message, theirs) {
		t.Fatalf("ListMachines does not name the HSM: %v", err)
	}
	own, err := s.listHsmMachines(t.Context(), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	if f := own.Machines[0].Fault; *f.Code != hosts.FaultStart || strings.Contains(*f.Message, theirs) {
		t.Errorf("ListHsmMachines has the fault %s: %s", *f.Code, *f.Message)
	}
}
