package server

import (
	"context"
	"errors"
	"io/fs"

	"keyward/internal/hsm/clusterconfig"
)

// pinClusterCertificates adds the cluster certificate to client configurations in the data directory
// that lack it, such as those of earlier releases. Local PKCS #11 applications and XKS proxies often
// have no access key, so they could not look the certificate up after it expires.
func (i *standalone) pinClusterCertificates(ctx context.Context) error {
	clusters, err := i.data.DB.CloudHSM().AllClusters(ctx)
	errs := []error{err}

	dir := clusterconfig.DirIn(i.config.Data)
	for _, cluster := range clusters {
		config, err := clusterconfig.Load(dir, cluster.ID)
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			errs = append(errs, err)
		case config.ClusterCertificate == "" && cluster.ClusterCertificate != "":
			config.ClusterCertificate = cluster.ClusterCertificate
			errs = append(errs, clusterconfig.Save(dir, config))
		}
	}
	return errors.Join(errs...)
}
