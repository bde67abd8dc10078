//go:build long

package fleet

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	api "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/fault"
	"keyward/internal/base/secret"
	"keyward/internal/services/cloudhsm"
)

// TestLifeOfACluster takes a cluster from CreateCluster to DELETED with the API, openssl and the HSM protocol.
func TestLifeOfACluster(t *testing.T) {
	w := newInstallation(t)
	cluster := w.createCluster()
	c := w.describe(cluster)
	if len(c.Hsms) != 0 || *c.Certificates != (types.Certificates{}) {
		t.Errorf("a new cluster has %d HSMs and certificates %v", len(c.Hsms), c.Certificates)
	}
	free := w.freeAddresses(c)
	first := w.createHsm(cluster, "a")
	w.refuseHsm(cluster, "before initialisation")
	if now := w.freeAddresses(c); now != free-1 {
		t.Errorf("the HSM should take one address: %d are free, then %d", free, now)
	}
	w.checkIdentity(w.await(cluster, "has its first HSM", active(first)))

	w.initialize(cluster)
	c = w.describe(cluster)
	if aws.ToString(c.Certificates.ClusterCertificate) != w.read("CustomerHsmCertificate.crt") || c.Certificates.ClusterCsr != nil ||
		c.Certificates.HsmCertificate != nil {
		t.Errorf("certificates after initialisation: %+v", c.Certificates)
	}
	w.refuseHsm(cluster, "before activation")
	w.must(w.client(cluster).Activate(context.Background(), secret.FromString(password)))
	w.await(cluster, "is active", inState(types.ClusterStateActive))
	second := w.createHsm(cluster, "b")
	w.await(cluster, "has two HSMs", active(first, second))
	w.hasUser(cluster, "admin")

	if _, err := call[api.DeleteClusterOutput](w, "DeleteCluster", &api.DeleteClusterInput{ClusterId: &cluster}); !fault.Is(err, "CloudHsmInvalidRequestException") {
		t.Errorf("deleting a cluster with HSMs should be refused: %v", err)
	}
	w.deleteHsm(cluster, first)
	w.deleteHsm(cluster, second)
	if c = w.await(cluster, "has no HSMs", active()); c.State != types.ClusterStateActive {
		t.Errorf("the cluster without HSMs is %s", c.State)
	}
	if now := w.freeAddresses(c); now != free {
		t.Errorf("deleted HSMs should release their addresses: %d were free, now %d", free, now)
	}
	out := mustCall[api.DeleteClusterOutput](w, "DeleteCluster", &api.DeleteClusterInput{ClusterId: aws.String(cluster)})
	if out.Cluster.State != types.ClusterStateDeleteInProgress || out.Cluster.Hsms == nil || len(out.Cluster.Hsms) != 0 {
		t.Errorf("DeleteCluster returns state %s and HSMs %v", out.Cluster.State, out.Cluster.Hsms)
	}
	w.await(cluster, "is deleted", inState(types.ClusterStateDeleted))
	if intact, err := w.service.SecurityGroupIntact(context.Background(), &cloudhsm.Cluster{Scope: scope, SecurityGroup: *c.SecurityGroup}); intact || err != nil {
		t.Errorf("the security group still exists: %v, %v", intact, err)
	}
}

// refuseHsm checks that the cluster cannot have a second HSM yet.
func (w *installation) refuseHsm(cluster, when string) {
	w.Helper()
	_, err := call[api.CreateHsmOutput](w, "CreateHsm", &api.CreateHsmInput{ClusterId: &cluster, AvailabilityZone: aws.String("us-east-1b")})
	if f, is := fault.As(err); !is || !strings.HasSuffix(f.Message, "already contains an HSM but has not yet been fully activated") {
		w.Errorf("a second HSM %s: got %v", when, err)
	}
}

// freeAddresses returns the number of free addresses in the cluster's subnet in zone a.
func (w *installation) freeAddresses(c types.Cluster) int {
	w.Helper()
	n, err := w.network.FreeAddresses(context.Background(), scope, c.SubnetMapping["us-east-1a"])
	w.must(err)
	return n
}

// checkIdentity verifies the first HSM like a customer (CloudHSM User Guide, "Verify the identity and authenticity of
// your cluster's HSM").
func (w *installation) checkIdentity(c types.Cluster) {
	w.Helper()
	w.write("hsm.pem", aws.ToString(c.Certificates.HsmCertificate))
	w.write("cluster.csr", aws.ToString(c.Certificates.ClusterCsr))
	for _, chain := range []struct {
		hardware *string
		root     []byte
	}{
		{c.Certificates.AwsHardwareCertificate, w.fleet.config.Authority.ProviderRoot()},
		{c.Certificates.ManufacturerHardwareCertificate, w.fleet.config.Authority.ManufacturerRoot()},
	} {
		w.write("hardware.pem", aws.ToString(chain.hardware))
		w.write("root.pem", cloudhsm.PEM(chain.root))
		if out := w.openssl("verify", "-CAfile", "root.pem", "-untrusted", "hardware.pem", "hsm.pem"); !strings.Contains(out, "hsm.pem: OK") {
			w.Errorf("openssl verify: %s", out)
		}
	}
	w.openssl("req", "-in", "cluster.csr", "-noout", "-verify")
	if csr, hsm := w.openssl("req", "-in", "cluster.csr", "-noout", "-pubkey"), w.openssl("x509", "-in", "hsm.pem", "-noout", "-pubkey"); csr != hsm {
		w.Errorf("the CSR's key is\n%s\nthe HSM's\n%s", csr, hsm)
	}
	block, _ := pem.Decode([]byte(*c.Certificates.ClusterCsr))
	request, err := x509.ParseCertificateRequest(block.Bytes)
	w.must(err)
	if name := request.Subject.CommonName; !strings.HasPrefix(name, "HSM:") || !strings.Contains(name, ":PARTN:") {
		w.Errorf("the CSR is for %q", name)
	}
}

// TestClusterCertificatesDiffer checks that two clusters under one customer CA have different certificates.
func TestClusterCertificatesDiffer(t *testing.T) {
	w := newInstallation(t)
	var certificates []string
	for range 2 {
		cluster := w.createCluster()
		w.await(cluster, "has its first HSM", active(w.createHsm(cluster, "a")))
		w.initialize(cluster)
		certificates = append(certificates, *w.describe(cluster).Certificates.ClusterCertificate)
	}
	if certificates[0] == certificates[1] {
		t.Error("both clusters have the same certificate")
	}
}
