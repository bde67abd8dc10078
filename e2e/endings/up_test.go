//go:build long

package endings

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/base/secret"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/acmetest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/identity/oauth/oauthtest"
	"keyward/internal/services/kms/attestation"
)

// single is `keyward up` with its own CA, a key store on HSMs with mTLS, an external key store whose proxy uses the same HSMs, an identity
// provider, enclaves, imported material and a scheduled deletion.
type single struct {
	*life
	running bool

	plainData, storeData, externalData, importedData []byte // ciphertexts

	store  types.CustomKeyStoresListEntry
	admin  string // the file with the password of the HSMs' admin
	anchor *credential

	remoteTrust string // the --hsm-ca-cert file of a client on another host

	proxy        *keywardtest.Proxy
	proxyRuns    bool
	proxyMetrics string // an address
	proxyCA      *credential

	provider    *oauthtest.Provider
	providerTLS atomic.Pointer[tls.Config]
	role        *string

	enclaves   *attestation.TestCA
	enclaveKey []byte

	importedKey, doomedKey *string
}

func (s *single) things() []*thing {
	type ages = []time.Duration
	return []*thing{{
		// A start after five years renews the CA, but not the copies of applications.
		kind: "endpoint-authority-copy", ends: ages{10 * year}, probe: s.decrypts(&s.plainData), refusal: "x509: certificate has expired",
		named: "An earlier endpoint.crt", advice: "Give all clients the current endpoint.crt", renew: s.copyEndpointCA,
		cause: `this client's copy of it, expired on .* endpoint.crt`,
	}, {
		kind: "cluster-certificate", ends: ages{10*year + 2*day}, probe: s.useCluster, refusal: "this client has not pinned it",
		named: "The certificate of cluster", alert: "ClusterCertificateExpires", advice: "pin the certificate", renew: s.pinClusterCertificate,
		cause: `The certificate of cluster\S+ .*expired on`,
	}, {
		kind: "mtls-anchor", ends: ages{7 * year}, probe: s.listHsmUsers, refusal: "certificate has expired",
		named: "The mTLS trust anchor", advice: "Register a new CA as a trust anchor, issue new client certificates, and deregister", renew: s.replaceAnchor,
		cause: `The mTLS trust anchor .* expired on`,
	}, {
		kind: "client-certificate", ends: ages{day, 3 * year}, probe: s.listHsmUsers, refusal: "certificate has expired",
		named: `The client certificate \S+client.crt`, advice: "Replace the file with a renewed certificate", renew: s.certifyClient,
		cause: `client.crt expired on`,
	}, {
		kind: "proxy-authority", ends: ages{7 * year}, probe: s.useProxy, refusal: "cannot establish a TLS connection",
		named: "An XKS proxy CA certificate", advice: "a certificate from a renewed CA, and configure keyward to trust that CA", renew: s.replaceProxyCA,
		cause: `An XKS proxy CA certificate .* expired on`,
	}, {
		kind: "proxy-certificate", ends: ages{day, 3 * year}, probe: s.useProxy, refusal: "cannot establish a TLS connection",
		named: "The proxy's certificate|The XKS proxy certificate", alert: "ProxyCertificateExpires",
		advice: "Renew the proxy's certificate", renew: s.certifyProxy,
		cause: `The proxy's certificate expired on|The XKS proxy certificate .* expired on`,
	}, {
		kind: "issuer-certificate", ends: ages{day, 3 * year}, probe: s.signIn, refusal: "IDPCommunicationError",
		named: "The certificate of https://", advice: "Renew the identity provider's certificate. Then run keyward admin issuer-ca", renew: s.certifyProvider,
		cause: `The certificate of https://\S+ expired on`,
	}, {
		kind: "enclave-root", ends: ages{3 * year}, probe: s.callFromEnclave, refusal: "has a certificate that has expired",
		named: "The enclave root certificate", advice: "Trust a new root certificate, move the enclaves to it, and remove the old one", renew: s.replaceEnclaveRoot,
		cause: `The enclave root certificate .* expired on`,
	}, {
		kind: "imported-material", ends: ages{60 * day}, probe: s.decrypts(&s.importedData), refusal: "is pending import",
		named: "The imported key material of", alert: "KeyMaterialExpires", advice: "Reimport the same key material", renew: s.importMaterial,
		cause: `deleted the expired key material`,
	}, {
		kind: "key-deletion", ends: ages{30 * day}, probe: s.describeDoomedKey, refusal: "NotFoundException",
		named: "deletion waiting period for KMS key|will be deleted", alert: "KeyDeletionScheduled",
		advice: "run aws kms cancel-key-deletion and aws kms enable-key", renew: s.keepDoomedKey,
	}}
}

// create turns TLS on last, because the clients of package keywardtest do not trust the installation's CA.
func (s *single) create() {
	s.proxy, s.proxyMetrics = keywardtest.NewProxy(s.t), acmetest.FreeAddress(s.t)
	s.proxy.CA = filepath.Join(s.dir, "proxy-ca.crt")
	s.replaceProxyCA()
	flags := append(s.proxy.Flags(), "--xks-timeout", "30s")
	s.i = keywardtest.Start(s.t, keywardtest.Options{Args: flags})

	s.plainData = s.encrypt(s.createKey(kms.CreateKeyInput{}))
	s.storeData = s.encrypt(s.adoptStore("ExampleKeyStore", filepath.Join(s.i.Data, "ExampleKeyStore")))
	s.remoteTrust = filepath.Join(s.i.Data, "ExampleKeyStore", "customerCA.crt")
	s.proxy.InitCluster(s.i)
	s.startProxy()
	s.externalData = s.encrypt(s.proxy.CreateStoreWithKey(s.i, "payroll").KeyId)

	s.anchor = s.newAuthority(nil, s.end("mtls-anchor"))
	s.certifyClient()
	s.enforceMTLS()
	s.createProvider()

	enclave := must.Value(rsa.GenerateKey(rand.Reader, 2048))(s.t)
	s.enclaveKey = must.Value(x509.MarshalPKIXPublicKey(enclave.Public()))(s.t)
	s.replaceEnclaveRoot()

	s.importedKey = s.createKey(kms.CreateKeyInput{Origin: types.OriginTypeExternal})
	s.importMaterial()
	s.importedData = s.encrypt(s.importedKey)
	s.doomedKey = s.createKey(kms.CreateKeyInput{})
	must.Value(s.kms().ScheduleKeyDeletion(s.t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: s.doomedKey, PendingWindowInDays: new(int32(30))}))(s.t)

	s.stopProxy()
	s.i.Stop()
	s.i = keywardtest.Prepare(s.t, keywardtest.Options{Data: s.i.Data, Args: append(flags, "--tls-self-signed")})
}

func (s *single) stop() {
	s.stopProxy()
	if s.running {
		s.i.Stop()
	}
	s.running = false
}

// start confirms the date, because keyward would otherwise destroy nothing for a day.
func (s *single) start() {
	s.i.Up()
	s.running = true
	if s.roots == nil {
		s.copyEndpointCA()
	}
	s.i.Shell(s.dir, "keyward clock confirm", "")
}

func (s *single) endpoints() []string {
	return []string{s.i.Endpoint, "http://" + s.proxyMetrics}
}

// copyEndpointCA gives the applications and the doctor a copy of endpoint.crt.
func (s *single) copyEndpointCA() {
	s.i.Shell(s.dir, `cp "$KEYWARD_DATA/endpoint.crt" .`, "")
	path := filepath.Join(s.dir, "endpoint.crt")
	s.trust(path)
	s.env = []string{"AWS_CA_BUNDLE=" + path}
}

// adoptStore makes a key store the site's own, and returns a new key in it. dir has the admin's password.
func (s *single) adoptStore(name, dir string) (key *string) {
	page := must.Value(s.kms().DescribeCustomKeyStores(s.t.Context(), &kms.DescribeCustomKeyStoresInput{CustomKeyStoreName: &name}))(s.t)
	s.store, s.admin = page.CustomKeyStores[0], filepath.Join(dir, "admin-password")
	return s.createKey(kms.CreateKeyInput{Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: s.store.CustomKeyStoreId})
}

// useCluster uses the key store, which always pins the cluster certificate, and then a client that
// has neither the data directory nor an access key.
func (s *single) useCluster() error {
	if err := s.decrypts(&s.storeData)(); err != nil {
		return err
	}
	_, err := s.remote("cloudhsm-cli", "user", "list", "-a", s.hsmAddress(), "--hsm-ca-cert", s.remoteTrust,
		"--client-cert-hsm-tls-file", "client.crt", "--client-key-hsm-tls-file", "client.key")
	return err
}

func (s *single) pinClusterCertificate() { s.remoteTrust = s.saveClusterCertificate() }

// changeMTLS runs a command of `cloudhsm-cli cluster mtls` as the admin.
func (s *single) changeMTLS(command string) {
	s.i.Shell(s.dir, fmt.Sprintf(`CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat '%s') keyward cloudhsm-cli cluster mtls %s --cluster-id %s`,
		s.admin, command, *s.store.CloudHsmClusterId), "")
}

func (s *single) registerAnchor() {
	s.writeCertificates(filepath.Join(s.dir, "anchor.crt"), s.anchor.certificate)
	s.changeMTLS("register-trust-anchor --path anchor.crt")
}

func (s *single) enforceMTLS() {
	s.registerAnchor()
	s.i.Shell(s.dir, "keyward cloudhsm-cli configure-cli --client-cert-hsm-tls-file client.crt --client-key-hsm-tls-file client.key", "")
	s.changeMTLS("set-enforcement --level cluster")
}

// replaceAnchor follows docs/hsms/quorum-mfa-mtls.md#mutual-tls-mtls. After the end, only the same CA with a later date helps.
func (s *single) replaceAnchor() {
	if !s.heeding {
		template := authorityTemplate(s.anchor.certificate.Subject.CommonName)
		s.anchor.certificate = s.sign(template, s.anchor.key.Public(), &credential{key: s.anchor.key}, s.end("mtls-anchor"))
		s.certifyClient()
		s.registerAnchor()
		return
	}
	s.anchor = s.newAuthority(nil, s.end("mtls-anchor"))
	s.registerAnchor()
	s.certifyClient()
	s.changeMTLS("deregister-trust-anchor --certificate-reference 0x01")
}

func (s *single) certifyClient() {
	s.write(filepath.Join(s.dir, "client"), s.newLeaf("client", s.anchor, s.end("client-certificate")), s.anchor)
}

func (s *single) listHsmUsers() error {
	cli := exec.CommandContext(s.t.Context(), s.i.Binary, "cloudhsm-cli", "user", "list", "--cluster-id", *s.store.CloudHsmClusterId)
	cli.Env = s.i.Env()
	if out, err := cli.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

func (s *single) startProxy() {
	if !s.proxyRuns {
		s.proxy.Binary, s.proxyRuns = s.i.Binary, true
		s.proxy.Up("--metrics-listen", s.proxyMetrics)
	}
}

func (s *single) stopProxy() {
	if s.proxyRuns {
		s.proxy.Stop()
	}
	s.proxyRuns = false
}

// useProxy starts the proxy, which could not start before the repair of its HSMs' certificates.
func (s *single) useProxy() error {
	s.startProxy()
	return s.decrypts(&s.externalData)()
}

func (s *single) replaceProxyCA() {
	s.proxyCA = s.newAuthority(nil, s.end("proxy-authority"))
	s.writeCertificates(s.proxy.CA, s.proxyCA.certificate)
	s.certifyProxy()
}

func (s *single) certifyProxy() {
	s.write(filepath.Join(s.proxy.Dir, "tls"), s.newLeaf(s.proxy.Host, s.proxyCA, s.end("proxy-certificate")))
}

// createProvider starts an identity provider behind TLS, and creates a role for its tokens.
func (s *single) createProvider() {
	s.provider = oauthtest.NewProvider(s.t, s.now)
	front := httptest.NewUnstartedServer(httputil.NewSingleHostReverseProxy(must.Value(url.Parse(s.provider.Issuer))(s.t)))
	front.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return s.providerTLS.Load(), nil }}
	front.Config.ErrorLog = log.New(io.Discard, "", 0)
	front.StartTLS()
	s.t.Cleanup(front.Close)
	s.provider.Issuer = front.URL

	ctx, client := s.t.Context(), iam.NewFromConfig(s.config())
	made := must.Value(client.CreateOpenIDConnectProvider(ctx, &iam.CreateOpenIDConnectProviderInput{
		Url: &front.URL, ClientIDList: []string{oauthtest.ClientID},
	}))(s.t)
	trust := fmt.Sprintf(`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:AssumeRoleWithWebIdentity","Principal":{"Federated":%q}}}`,
		*made.OpenIDConnectProviderArn)
	s.role = must.Value(client.CreateRole(ctx, &iam.CreateRoleInput{RoleName: new("workload"), AssumeRolePolicyDocument: &trust}))(s.t).Role.Arn
	s.certifyProvider()
}

func (s *single) certifyProvider() {
	ca := s.newAuthority(nil, s.born.Add(never))
	leaf := s.newLeaf("provider", ca, s.end("issuer-certificate"))
	s.providerTLS.Store(&tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{leaf.certificate.Raw}, PrivateKey: leaf.key}}})
	s.writeCertificates(filepath.Join(s.dir, "provider-ca.crt"), ca.certificate)
	s.i.Shell(s.dir, "keyward admin issuer-ca --file provider-ca.crt --issuer "+s.provider.Issuer, "")
}

func (s *single) signIn() error {
	_, err := sts.NewFromConfig(s.config()).AssumeRoleWithWebIdentity(s.t.Context(), &sts.AssumeRoleWithWebIdentityInput{
		RoleArn: s.role, RoleSessionName: new("job"), WebIdentityToken: new(s.provider.Token(map[string]any{"sub": "job"})),
	})
	return err
}

// replaceEnclaveRoot gives a new TestCA a root with an end. Any key can sign that root, because package x509 ignores the signature of a root.
func (s *single) replaceEnclaveRoot() {
	s.enclaves = must.Value(attestation.NewTestCA(secret.New([]byte(rand.Text()))))(s.t)
	s.enclaves.Root = s.sign(authorityTemplate("enclaves"), s.enclaves.Root.PublicKey, &credential{key: s.newKey()}, s.end("enclave-root"))
	s.writeCertificates(filepath.Join(s.dir, "enclaves.crt"), s.enclaves.Root)
	s.i.Shell(s.dir, "keyward admin enclave-roots --file enclaves.crt", "")
}

func (s *single) callFromEnclave() error {
	document := must.Value(s.enclaves.Attest(s.enclaveKey, nil, s.now()))(s.t)
	_, err := s.kms().GenerateRandom(s.t.Context(), &kms.GenerateRandomInput{
		NumberOfBytes: new(int32(16)), Recipient: &types.RecipientInfo{AttestationDocument: document},
	})
	return err
}

func (s *single) importMaterial() {
	parameters := must.Value(s.kms().GetParametersForImport(s.t.Context(), &kms.GetParametersForImportInput{
		KeyId: s.importedKey, WrappingAlgorithm: types.AlgorithmSpecRsaesOaepSha256, WrappingKeySpec: types.WrappingKeySpecRsa2048,
	}))(s.t)
	public := must.Value(x509.ParsePKIXPublicKey(parameters.PublicKey))(s.t).(*rsa.PublicKey)
	material := sha256.Sum256([]byte(*s.importedKey))
	in := &kms.ImportKeyMaterialInput{
		KeyId: s.importedKey, ImportToken: parameters.ImportToken, ExpirationModel: types.ExpirationModelTypeKeyMaterialDoesNotExpire,
		EncryptedKeyMaterial: must.Value(rsa.EncryptOAEP(sha256.New(), rand.Reader, public, material[:], nil))(s.t),
	}
	if end := s.end("imported-material"); end.Sub(s.now()) < year { // KMS accepts no later date
		in.ExpirationModel, in.ValidTo = types.ExpirationModelTypeKeyMaterialExpires, &end
	}
	must.Value(s.kms().ImportKeyMaterial(s.t.Context(), in))(s.t)
}

// describeDoomedKey is the call that the deletion ends. Cryptographic calls already fail when it is scheduled.
func (s *single) describeDoomedKey() error {
	_, err := s.kms().DescribeKey(s.t.Context(), &kms.DescribeKeyInput{KeyId: s.doomedKey})
	return err
}

// keepDoomedKey cancels the deletion. After the end, only a new key helps.
func (s *single) keepDoomedKey() {
	if !s.heeding {
		s.doomedKey = s.createKey(kms.CreateKeyInput{})
		return
	}
	must.Value(s.kms().CancelKeyDeletion(s.t.Context(), &kms.CancelKeyDeletionInput{KeyId: s.doomedKey}))(s.t)
	must.Value(s.kms().EnableKey(s.t.Context(), &kms.EnableKeyInput{KeyId: s.doomedKey}))(s.t)
}
