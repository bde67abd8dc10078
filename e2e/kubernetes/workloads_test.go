//go:build long

package kubernetes

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/base/terminal"
	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

const workloads = "../../docs/access/workload-identity.md"

// TestWorkloads types the page about a pod on one node, and runs the pod's command against another. As with kubeadm, the API server has RBAC and
// sends a certificate without its CA.
func TestWorkloads(t *testing.T) {
	needCluster(t)
	keywardtest.NeedTools(t)
	if !keywardtest.InOwnNetwork(t) {
		return
	}
	c := newCluster(t)
	c.shell(`openssl req -x509 -key tls.key -out ca.crt -subj /CN=kubernetes
openssl req -x509 -CA ca.crt -CAkey tls.key -newkey rsa:2048 -nodes -keyout server.key -out tls.crt -subj /CN=kube-apiserver \
	-addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE
mv server.key tls.key
kubectl config set-cluster test --certificate-authority ca.crt`)
	c.startAPIServer("--service-account-issuer https://127.0.0.1:6443 --authorization-mode RBAC")
	nodes := keywardtest.Nodes(t, postgrestest.Database(t, ""), 2, keywardtest.Options{})
	admin := func(script string) string {
		return nodes[0].Shell(c.dir, "export KUBECONFIG=$PWD/config HOME=$PWD\n"+script, "")
	}
	typed := func(name string) string { return keywardtest.Script(keywardtest.Blocks(t, workloads, name, "sh")) }
	if said := admin(typed("key") + typed("cluster")); !strings.Contains(said, "CN=kubernetes") || !strings.Contains(said, "has fetched the provider's keys") {
		t.Error(said)
	}
	manifest := strings.NewReplacer("https://kms.example.com", nodes[1].Endpoint, "/var/run/keyward", c.dir).Replace(keywardtest.Blocks(t, workloads, "pod", "yaml")[0].Text)
	c.must(os.WriteFile(filepath.Join(c.dir, "pod.yaml"), []byte(manifest), 0o600))
	c.shell("kubectl apply --validate=strict --warnings-as-errors -f pod.yaml; kubectl create serviceaccount other")

	// The test takes the place of the kubelet.
	var p struct {
		Spec struct {
			ServiceAccountName string
			Containers         []struct {
				Command []string
				Env     []struct{ Name, Value string }
			}
			Volumes []struct {
				Projected struct {
					Sources []struct {
						ServiceAccountToken struct{ Path, Audience string }
					}
				}
			}
		}
	}
	c.get("pod payroll", &p)
	for _, v := range p.Spec.Containers[0].Env {
		c.env = append(c.env, v.Name+"="+v.Value)
		t.Setenv(v.Name, v.Value)
	}
	token := p.Spec.Volumes[0].Projected.Sources[0].ServiceAccountToken
	run := func(account string) string {
		// The CLI caches sessions by their names.
		return c.shell(fmt.Sprintf("kubectl create token %s --audience %s > %s; AWS_MAX_ATTEMPTS=1 AWS_ROLE_SESSION_NAME=%s %s 2>&1 || true",
			account, token.Audience, token.Path, rand.Text(), terminal.Command(p.Spec.Containers[0].Command...)))
	}
	if said := run("other"); !strings.Contains(said, "Not authorized to perform sts:AssumeRoleWithWebIdentity") {
		t.Errorf("another service account: %s", said)
	}
	own := p.Spec.ServiceAccountName + " --bound-object-kind Pod --bound-object-name payroll"
	if said := run(own); !strings.Contains(said, "arn:aws:kms:us-east-1:111122223333:key/") {
		t.Errorf("the pod: %s", said)
	}
	useGoSDK(c)

	said := admin("keyward admin issuer-ca --issuer https://127.0.0.1:6443 --remove 2>&1 || echo status $?")
	if !strings.Contains(said, "the change is stored, but") || !strings.Contains(said, "unknown authority") || !strings.Contains(said, "status 1") {
		t.Errorf("removing the CA: %s", said)
	}
	if said := run(own); !strings.Contains(said, "IDPCommunicationError") {
		t.Errorf("without the CA: %s", said)
	}
}

// useGoSDK encrypts with the credentials that the process's environment describes.
func useGoSDK(c *cluster) {
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_PROFILE"} {
		c.Setenv(name, "")
	}
	loaded, err := config.LoadDefaultConfig(c.Context())
	c.must(err)
	_, err = kms.NewFromConfig(loaded).Encrypt(c.Context(), &kms.EncryptInput{KeyId: new("alias/payroll"), Plaintext: []byte("salary")})
	c.must(err)
}
