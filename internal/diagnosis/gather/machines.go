package gather

import (
	"context"

	"keyward/internal/api/operatorclient"
	"keyward/internal/diagnosis"
)

// readMachines reads the machines on which nodes of keyward run HSMs. With AWS or without permission, the fact is not read.
func (g *gatherer) readMachines(ctx context.Context) diagnosis.Fact[[]diagnosis.Machine] {
	f := readKeyward(ctx, g, "ListMachines", func(ctx context.Context) (all []diagnosis.Machine, err error) {
		var out struct {
			Machines []struct {
				MachineId, Label, Zone, State, Address, BootId string
				Fault                                          *diagnosis.MachineFault
				HsmIds                                         []string
			}
		}
		client, operation := operatorclient.New(g.asOperator().AWS), "ListHsmMachines"
		if g.Operator != nil { // ListHsmMachines would omit the HSMs of the examined account
			operation = "ListMachines"
		}
		err = client.Call(ctx, operation, &struct{}{}, &out)
		for _, m := range out.Machines {
			all = append(all, diagnosis.Machine{
				ID: m.MachineId, Name: m.Label, Zone: m.Zone, Ready: m.State == "ready", HsmIds: m.HsmIds, Fault: m.Fault,
				Address: m.Address, BootID: m.BootId,
			})
		}
		return all, err
	})
	if unsupported(f) {
		return diagnosis.Fact[[]diagnosis.Machine]{} // AWS has no HSM hosts to check
	}
	return optional(g, diagnosis.LinkHsms, "HSM hosts", f)
}
