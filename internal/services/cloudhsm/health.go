package cloudhsm

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/fault"
	"keyward/internal/base/usertext"
)

// Condition describes what may soon cause a failure of an activated cluster.
type Condition struct {
	Cluster *Cluster
	Hsms    map[types.HsmState]int
	Zones   int // Availability Zones with an active HSM
	// LastBackup is when the backup was made from which an HSM would be restored. It is zero without one.
	LastBackup    time.Time
	FreeAddresses int // in the subnet that has the fewest; 0 if a subnet is missing
	// WrongPasswords counts the wrong passwords in a row by user, on the HSM that had the most.
	WrongPasswords map[string]int
}

// Conditions returns the conditions of all activated clusters.
func (s *Service) Conditions(ctx context.Context) ([]Condition, error) {
	clusters, err := fault.SkipCorrupted(s.store.AllClusters(ctx))
	if err != nil {
		return nil, fmt.Errorf("reading the clusters: %w", err)
	}
	backups, err := fault.SkipCorrupted(s.store.AllBackups(ctx))
	if err != nil {
		return nil, fmt.Errorf("reading the backups: %w", err)
	}
	var all []Condition
	for _, c := range clusters {
		if !c.Serving() {
			continue
		}
		one := Condition{Cluster: c}
		if b := c.latestBackup(backups); b != nil {
			one.LastBackup = b.Created
		}
		s.countHsms(c, &one)
		if one.FreeAddresses, err = s.fewestAddresses(ctx, c); err != nil {
			return nil, fmt.Errorf("counting the free addresses of %s: %w", c.ID, err)
		}
		all = append(all, one)
	}
	return all, nil
}

func (s *Service) countHsms(c *Cluster, in *Condition) {
	in.Hsms, in.WrongPasswords = make(map[types.HsmState]int), make(map[string]int)
	zones := make(map[string]bool)
	for _, h := range c.Hsms {
		in.Hsms[h.State]++
		if h.State == types.HsmStateActive {
			zones[h.Zone] = true
		}
		for user, n := range s.fleet.Health(h.ID).Status.WrongPasswords {
			in.WrongPasswords[user] = max(in.WrongPasswords[user], n)
		}
	}
	in.Zones = len(zones)
}

// FailedLoginsOf returns the highest count of a user's consecutive failed logins in the latest
// reports of a cluster's active HSMs.
func (s *Service) FailedLoginsOf(c *Cluster, user string) (count int) {
	for _, h := range c.ActiveHsms() {
		count = max(count, s.fleet.Health(h.ID).Status.WrongPasswords[user])
	}
	return count
}

// Chain returns the cluster certificate and the trust anchor. Both were parsed when the cluster was initialized.
func (c *Cluster) Chain() (chain []*x509.Certificate) {
	for _, text := range []string{c.ClusterCertificate, c.TrustAnchor} {
		if all, err := usertext.Certificates([]byte(text)); err == nil {
			chain = append(chain, all[0])
		}
	}
	return chain
}

func (s *Service) fewestAddresses(ctx context.Context, c *Cluster) (fewest int, err error) {
	fewest = -1
	for _, subnet := range c.SubnetMapping {
		free, err := s.network.FreeAddresses(ctx, c.Scope, subnet)
		if err != nil && !errors.Is(err, fault.ErrNotFound) {
			return 0, err
		}
		if fewest < 0 || free < fewest {
			fewest = free
		}
	}
	return fewest, nil
}
