package cloudhsm

import (
	"context"
	"fmt"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/hsm/hsmproto"
)

// execute executes one step. Every step can be repeated after a crash at any point.
func (k *keeper) execute(ctx context.Context, c *Cluster, st step) error {
	switch st.action {
	case actSetUp:
		return k.setUp(ctx, c)
	case actCleanUp:
		return k.cleanUp(ctx, c)
	case actDeleteRecord:
		return k.store.Change(ctx, nil, func(tx Tx) error { return tx.Delete(c) })
	case actInitialize:
		return k.initialize(ctx, c, st.hsm)
	case actMake:
		return k.makeHsm(ctx, c, c.hsm(st.hsm), st.create, nil)
	case actRestore:
		return k.restoreHsm(ctx, c, c.hsm(st.hsm))
	case actRun:
		h := c.hsm(st.hsm)
		k.fleet.Run(specOf(c, h, h.IncarnationID))
		return nil
	case actSetMembers, actTakeOver:
		return k.setMembers(ctx, c, st)
	case actFetchCertificates:
		return k.fetchCertificates(ctx, st.hsm)
	case actBackup:
		return k.makeBackup(ctx, st.hsm)
	case actRemove:
		return k.remove(ctx, c.hsm(st.hsm))
	default:
		return fmt.Errorf("cloudhsm: unknown step %d", st.action)
	}
}

func (c *Cluster) hsm(id string) *Hsm {
	i := slices.IndexFunc(c.Hsms, func(h Hsm) bool { return h.ID == id })
	if i < 0 {
		return nil
	}
	return &c.Hsms[i]
}

// setUp creates the security group of a new cluster. The group's id is in the record, so a repetition finds the group.
func (k *keeper) setUp(ctx context.Context, c *Cluster) error {
	name := "cloudhsm-" + c.ID + "-sg"
	err := k.network.CreateClusterGroup(ctx, c.Scope, c.VpcID, c.SecurityGroup, name, "CloudHSM cluster security group")
	if err != nil {
		return fmt.Errorf("creating the security group: %w", err)
	}
	return k.updateRecord(ctx, func(_ Tx, c *Cluster) error {
		if c.SourceBackupID != "" { // no initialisation or activation is needed
			return c.enter(types.ClusterStateActive, "")
		}
		return c.enter(types.ClusterStateUninitialized, "")
	})
}

func (k *keeper) cleanUp(ctx context.Context, c *Cluster) error {
	if err := k.network.DeleteGroup(ctx, c.Scope, c.SecurityGroup); err != nil {
		return fmt.Errorf("deleting the security group: %w", err)
	}
	return k.updateRecord(ctx, func(_ Tx, c *Cluster) error {
		c.Expires = k.now().Add(deletedRetention)
		return c.enter(types.ClusterStateDeleted, "")
	})
}

func (k *keeper) initialize(ctx context.Context, c *Cluster, hsmID string) error {
	request := hsmproto.InitializeRequest{ClusterCertificate: c.ClusterCertificate, TrustAnchor: c.TrustAnchor}
	// After a crash, the HSM may be initialised already. Its certificate is the same, because there is only one.
	if !k.fleet.Health(hsmID).Status.Initialized {
		if err := k.fleet.Initialize(ctx, hsmID, request); err != nil {
			return fmt.Errorf("initialising HSM %s: %w", hsmID, err)
		}
	}
	return k.updateRecord(ctx, func(_ Tx, c *Cluster) error {
		c.clearHsmCertificates()
		return c.enter(types.ClusterStateInitialized, "")
	})
}

// clearHsmCertificates removes the first HSM's certificates, which the API shows only before initialisation.
func (c *Cluster) clearHsmCertificates() {
	c.ClusterCSR, c.HsmCertificate, c.ProviderHardware, c.ManufacturerHardware = "", "", "", ""
}

// makeHsm creates an HSM and records it as a member. If the record cannot be stored, the next attempt retires the HSM's
// data.
func (k *keeper) makeHsm(ctx context.Context, c *Cluster, h *Hsm, create hsmproto.Create, backup *Backup) error {
	spec := specOf(c, h, newIncarnationID(h.ID, c.generation()))
	hardware, err := k.fleet.Make(ctx, spec, create, backup)
	if err != nil {
		return fmt.Errorf("creating the HSM: %w", err)
	}
	return k.updateRecord(ctx, func(_ Tx, c *Cluster) error {
		h := c.hsm(h.ID)
		if h == nil || h.State == types.HsmStateDeleteInProgress || create != hsmproto.CreateJoin && c.hasMember() {
			return nil // the HSM's deletion or the next attempt removes its data
		}
		h.Incarnation, h.Member = Incarnation{IncarnationID: spec.IncarnationID, Hardware: hardware.Provider}, true
		c.Epoch, c.Generation = c.Epoch+1, generationOf(spec.IncarnationID)
		if create != hsmproto.CreateJoin {
			c.MinGroup = 0 // the HSM begins with group 0, which earlier takeovers must not leave behind
		}
		if create == hsmproto.CreateFirst {
			c.ProviderHardware, c.ManufacturerHardware = PEM(hardware.Provider), PEM(hardware.Manufacturer)
		}
		return nil
	})
}

func (c *Cluster) hasMember() bool {
	return slices.ContainsFunc(c.Hsms, func(h Hsm) bool { return h.Member })
}

func specOf(c *Cluster, h *Hsm, incarnation string) HsmSpec {
	return HsmSpec{
		HsmID: h.ID, ClusterID: c.ID, IncarnationID: incarnation, VpcID: c.VpcID, Zone: h.Zone, Address: h.EniIP, HsmType: c.HsmType, Mode: string(c.Mode),
	}
}

// setMembers sends the membership to an HSM. Before that it stops all HSMs that are no longer members. In this order no
// write can reach a fenced HSM after the others have continued without it.
func (k *keeper) setMembers(ctx context.Context, c *Cluster, st step) error {
	request := hsmproto.SetMembersRequest{Epoch: c.Epoch, MinGroup: c.MinGroup}
	for _, h := range c.Hsms {
		if h.Member {
			request.Members = append(request.Members, hsmproto.Member{
				HsmID: h.ID, IncarnationID: h.IncarnationID, Address: h.EniIP, Hardware: h.Hardware,
			})
		} else if h.IncarnationID != "" {
			if err := k.fleet.Halt(ctx, h.ID, h.IncarnationID); err != nil {
				return fmt.Errorf("halting fenced HSM %s: %w", h.ID, err)
			}
			if h.State != types.HsmStateDeleteInProgress { // it will return, and keeps its lock-outs
				request.Absent = append(request.Absent, h.ID)
			}
		}
	}
	if st.action == actTakeOver {
		return k.fleet.TakeOver(ctx, st.hsm, request)
	}
	return k.fleet.SetMembers(ctx, st.hsm, request)
}

// fetchCertificates completes the first HSM of a cluster. The HSM is ACTIVE once its certificates are recorded.
func (k *keeper) fetchCertificates(ctx context.Context, hsmID string) error {
	reply, err := k.fleet.Certificates(ctx, hsmID)
	if err != nil {
		return fmt.Errorf("reading the HSM's certificates: %w", err)
	}
	return k.updateRecord(ctx, func(_ Tx, c *Cluster) error {
		h := c.hsm(hsmID)
		if h == nil || h.State == types.HsmStateDeleteInProgress {
			return nil
		}
		c.ClusterCSR, c.HsmCertificate = reply.ClusterCSR, reply.HsmCertificate
		h.InStep = true
		return h.enter(types.HsmStateActive, "")
	})
}

// remove deletes an HSM. If the cluster was not activated and has no other member, it is UNINITIALIZED again.
func (k *keeper) remove(ctx context.Context, h *Hsm) error {
	if err := k.fleet.Discard(ctx, h.ID); err != nil {
		return fmt.Errorf("deleting HSM %s: %w", h.ID, err)
	}
	if err := k.network.ReleaseInterface(ctx, k.scope, h.EniID); err != nil {
		return fmt.Errorf("releasing the network interface of HSM %s: %w", h.ID, err)
	}
	return k.updateRecord(ctx, func(tx Tx, c *Cluster) error {
		c.Hsms = slices.DeleteFunc(c.Hsms, func(o Hsm) bool { return o.ID == h.ID })
		if c.hasMember() {
			return nil
		}
		c.TakeOver = ""
		if c.Serving() {
			return c.abandonBackup(tx, k.now())
		}
		return c.startOver()
	})
}
