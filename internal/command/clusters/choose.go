package clusters

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"keyward/internal/hsm/clusterconfig"
)

// Choice names a cluster, or HSMs of it, and overrides the stored configuration. All members may be empty.
type Choice struct {
	ClusterID                   string
	Addresses                   []string // of HSMs
	CAFile                      string
	DisableKeyAvailabilityCheck bool
	Client                      clusterconfig.ClientFiles
}

// Over returns c with the settings of the choice.
func (o Choice) Over(c clusterconfig.Config) (clusterconfig.Config, error) {
	if len(o.Addresses) > 0 {
		c.Addresses, c.Machines = o.Addresses, nil
	}
	c.DisableKeyAvailabilityCheck = c.DisableKeyAvailabilityCheck || o.DisableKeyAvailabilityCheck
	var err error
	c.ClientFiles, err = o.ClientOr(c.ClientFiles)
	if err != nil || o.CAFile == "" {
		return c, err
	}
	c.TrustAnchor, err = ReadCA(o.CAFile)
	return c, err
}

// ClientOr checks the files of the chosen client certificate and returns their absolute paths. Without such a choice it returns kept.
func (o Choice) ClientOr(kept clusterconfig.ClientFiles) (clusterconfig.ClientFiles, error) {
	switch {
	case o.Client == clusterconfig.ClientFiles{}:
		return kept, nil
	case o.Client.Certificate == "" || o.Client.Key == "":
		return kept, Failure("Specify both --client-cert-hsm-tls-file and --client-key-hsm-tls-file")
	}
	if _, err := readClient(o.Client); err != nil {
		return kept, err
	}
	return o.Client.Abs()
}

// Choose determines the cluster from the choice, the stored configurations and the control plane. Without a cluster id, it is the cluster of
// configure-cli, or the only possible one.
func Choose(ctx context.Context, where Places, choice Choice) (*Target, error) {
	ids, chosen, err := where.Read()
	if err != nil {
		return nil, err
	}
	t := &Target{Others: len(ids) > 1, wanted: choice.ClusterID, where: where}
	if t.Config, err = configuration(ctx, where, ids, chosen, choice); err != nil {
		return nil, err
	}
	t.ClientFiles = cmp.Or(t.ClientFiles, chosen.ClientFiles)
	if t.Config, err = choice.Over(t.Config); err != nil {
		return nil, err
	}
	if len(t.Addresses) == 0 && len(t.Machines) == 0 {
		if _, err := newControlPlane(ctx, t.Config); err != nil {
			return nil, err
		}
	}
	t.anyCluster = choice.ClusterID == "" && choice.CAFile == "" && (t.ClusterID == "" || len(choice.Addresses) > 0)
	return t, nil
}

// configuration returns the stored settings for the chosen cluster. The cluster's id is empty if addresses are sufficient.
func configuration(ctx context.Context, where Places, ids []string, chosen Standard, choice Choice) (clusterconfig.Config, error) {
	id := cmp.Or(choice.ClusterID, chosen.ClusterID)
	if id == "" && !chosen.NamesCluster() {
		var err error
		if id, err = onlyPossible(ctx, ids, chosen.Config, choice); err != nil {
			return clusterconfig.Config{}, err
		}
	}
	c := clusterconfig.Config{}
	if id != "" {
		var err error
		if c, err = where.Load(id); err != nil {
			return c, err
		}
	}
	if id != chosen.ClusterID && choice.ClusterID != "" && (chosen.ClusterID != "" || slices.Contains(ids, id)) {
		c.ClusterCertificate = joinPEM(c.ClusterCertificate, chosen.pins())
		return c, nil // configure-cli was for another cluster
	}
	return chosen.over(c)
}

// onlyPossible returns the cluster's id if there is only one possible cluster, or an empty string if the addresses are sufficient.
func onlyPossible(ctx context.Context, configured []string, c clusterconfig.Config, choice Choice) (string, error) {
	switch {
	case len(configured) == 1:
		return configured[0], nil
	case len(choice.Addresses) > 0:
		return "", nil
	case len(configured) > 1:
		return "", severalClusters(configured)
	}
	return onlyCluster(ctx, c)
}

// severalClusters returns the error for a command that does not say which cluster it is for.
func severalClusters(ids []string) error {
	return failf("There are several clusters: add --cluster-id %s", strings.Join(ids, " or --cluster-id "))
}
