package diagnosis

import (
	"crypto/x509"
	"fmt"
	"time"
)

// EndingKind is a row of EndingKinds.
type EndingKind struct {
	// Notice is how long before the end the warning begins, but at most a quarter of the lifetime. ACME clients renew when a third is left.
	Notice time.Duration
	Needs  string // the action that lets a caller see the entries
	Fails  string
	Advice string
	// Moves is set if the installation's clock decides, which a rehearsal can move. Otherwise the machine's clock does.
	Moves  bool
	Remark bool // the warning changes no exit status
}

const (
	fortnight      = 14 * 24 * time.Hour
	ofInstallation = "keyward:CheckInstallation"
)

// EndingKinds lists everything that ends on a date. The doctor, the metric keyward_ending_remaining_seconds, the alert EndingSoon and the console
// show each row. For a new kind, add a row, and call NewEnding or CertificateEnding in operator/endings.go or server/endings.go.
var EndingKinds = map[string]EndingKind{
	"endpoint-certificate": {
		Notice: fortnight, Needs: ofInstallation,
		Fails: "Clients cannot connect.",
		Advice: "Replace the --tls-cert and --tls-key files; no restart is required. " +
			"If you use ACME, check the server log for renewal errors.",
	},
	"endpoint-authority": {
		Notice: fortnight, Needs: ofInstallation,
		Fails: "Clients cannot connect.",
		Advice: "Get a certificate from a renewed CA. If you use --tls-self-signed, restart keyward and then give " +
			"all clients the new endpoint.crt.",
	},
	"endpoint-authority-copy": {
		Notice: fortnight, Needs: ofInstallation, Remark: true,
		Fails:  "Clients that still use the old endpoint.crt cannot connect.",
		Advice: "Give all clients the current endpoint.crt from the data directory.",
	},
	"cluster-certificate": { // a note, because it cannot be renewed and keyward cannot see the clients' pins
		Notice: certificateWarning, Needs: "cloudhsm:DescribeClusters", Moves: true, Remark: true,
		Fails: "HSM clients that have not pinned the cluster certificate cannot connect. Key stores keep working.",
		Advice: "Run keyward pkcs11 check on each client host, and pin the certificate if you get a warning " +
			"(docs/hsms/cloudhsm-cli.md#cluster-certificate-expiry).",
	},
	"hsm-certificate": {
		Notice: certificateWarning, Needs: "cloudhsm:DescribeClusters", Remark: true,
		Fails:  "The certificate can no longer be used to verify the HSM's identity. The HSM keeps working.",
		Advice: "Add another HSM to the cluster. Then delete the HSM that has the old certificate.",
	},
	"mtls-anchor": {
		Notice: certificateWarning, Needs: "keyward:ListHsmUsers",
		Fails: "The HSMs reject client certificates issued by this CA.",
		Advice: "Register a new CA as a trust anchor, issue new client certificates, and deregister the old CA " +
			"(docs/hsms/quorum-mfa-mtls.md#mutual-tls-mtls).",
	},
	"client-certificate": { // only clients have it
		Notice: fortnight,
		Fails:  "HSMs that enforce mTLS reject CloudHSM CLI, PKCS #11 applications and xks-proxy.",
		Advice: "Replace the file with a renewed certificate; no restart is required.",
	},
	"way-back": {
		Notice: fortnight, Needs: "cloudhsm:DescribeBackups", Moves: true,
		Fails: "If the quorum approvers' keys or the mTLS client certificates are lost, you can no longer regain " +
			"access to the cluster by restoring a backup.",
		Advice: "To keep the backup, run aws cloudhsmv2 modify-backup-attributes --never-expires --backup-id ID. If the backup is PENDING_DELETION, run restore-backup first.",
	},
	"proxy-certificate": {
		Notice: proxyCertificateWarning, Needs: "kms:DescribeCustomKeyStores",
		Fails:  "All keys in the key store are unusable.",
		Advice: "Renew the proxy's certificate.",
	},
	"proxy-authority": {
		Notice: fortnight, Needs: "kms:DescribeCustomKeyStores",
		Fails:  "All keys in the key store are unusable.",
		Advice: "Give the proxy a certificate from a renewed CA, and configure keyward to trust that CA.",
	},
	"database-certificate": {
		Notice: fortnight, Needs: ofInstallation,
		Fails: "New connections to the database fail.",
		Advice: "Renew the certificate on the database server. Before you install a certificate from a new CA, add " +
			"that CA to the sslrootcert file. You do not need to restart keyward.",
	},
	"database-client-certificate": {
		Notice: fortnight, Needs: ofInstallation,
		Fails:  "New connections to the database fail.",
		Advice: "Replace the sslcert and sslkey files; no restart is required.",
	},
	"database-password": {
		Notice: fortnight, Needs: ofInstallation,
		Fails:  "New connections to the database fail.",
		Advice: "In PostgreSQL, extend the password's validity with ALTER ROLE and VALID UNTIL.",
	},
	"enclave-root": {
		Notice: fortnight, Needs: "keyward:ListEnclaveRoots",
		Fails:  "Requests fail if their attestation document chains to this root certificate.",
		Advice: "Trust a new root certificate, move the enclaves to it, and remove the old one (docs/keys/nitro-enclaves.md).",
	},
	"issuer-certificate": {
		Notice: fortnight, Needs: "iam:ListOpenIDConnectProviders",
		Fails: "Sign-ins and tokens from this identity provider are rejected.",
		Advice: "Renew the identity provider's certificate. Then run keyward admin issuer-ca --issuer URL " +
			"to test the connection. If the " +
			"provider's CA has changed, add --file FILE to store the new CA certificate.",
	},
	"client-secret": { // providers do not publish its end, so it is listed from the first rejection
		Needs: "iam:ListOpenIDConnectProviders",
		Fails: "Users cannot sign in or renew sessions with this identity provider.",
		Advice: "Check the OIDC client at the identity provider, create a new secret, " +
			"and store it with keyward admin sign-in add --client-secret-file.",
	},
	"imported-material": {
		Notice: fortnight, Needs: "kms:ListKeys", Moves: true,
		Fails:  "The key cannot be used.",
		Advice: "Reimport the same key material with a later expiration date or no expiration date.",
	},
	"key-deletion": { // the notice exceeds the longest waiting period
		Notice: 3 * fortnight, Needs: "kms:ListKeys", Moves: true, Remark: true,
		Fails:  "The key can no longer decrypt its data, and only a backup can bring it back.",
		Advice: "If the key is still needed, run aws kms cancel-key-deletion and aws kms enable-key.",
	},
}

// Ending is something that ends on a date.
type Ending struct {
	Kind     string    `json:"kind"` // a key of EndingKinds
	What     string    `json:"what"`
	Node     string    `json:"node,omitempty"`    // if only another node has reported it
	Account  string    `json:"account,omitempty"` // empty for the installation's own
	Region   string    `json:"region,omitempty"`
	End      time.Time `json:"end"`
	WarnFrom time.Time `json:"warnFrom"`
	// KeyId and KeyAlias identify the KMS key that is affected, if any.
	KeyId    string `json:"keyId,omitempty"`
	KeyAlias string `json:"keyAlias,omitempty"`
	// LastUsed is set only for the scheduled deletion of a recently used key.
	LastUsed *time.Time `json:"lastUsed,omitempty"`
	// At sets the other fields.
	RemainingSeconds int64  `json:"remainingSeconds"`
	State            string `json:"state"` // StateWell, StateAtRisk or LabelRemark
	Fails            string `json:"fails"`
	Advice           string `json:"advice"`
}

// NewEnding returns an entry of a kind. begin is zero if the lifetime is unknown.
func NewEnding(kind, what string, begin, end time.Time) Ending {
	return Ending{Kind: kind, What: what, End: end, WarnFrom: end.Add(-min(EndingKinds[kind].Notice, end.Sub(begin)/4))}
}

// CertificateEnding returns the entry for the certificate of a chain whose warning begins first. An empty chain has none.
func CertificateEnding(kind, what string, chain ...*x509.Certificate) (first []Ending) {
	for n, c := range chain {
		e := NewEnding(kind, what, c.NotBefore, c.NotAfter)
		if n > 0 {
			e.What += fmt.Sprintf(" (its CA %.100q)", c.Subject.String())
		}
		if first == nil || e.WarnFrom.Before(first[0].WarnFrom) {
			first = []Ending{e}
		}
	}
	return first
}

// At returns the entry with its state. ahead is how far the installation's clock is ahead of now.
func (e Ending) At(now time.Time, ahead time.Duration) Ending {
	kind := EndingKinds[e.Kind]
	if kind.Moves {
		now = now.Add(ahead)
	}
	e.RemainingSeconds, e.Fails, e.Advice = e.End.Unix()-now.Unix(), kind.Fails, kind.Advice
	switch {
	case now.Before(e.WarnFrom):
		e.State = StateWell
	case kind.Remark:
		e.State = LabelRemark
	default:
		e.State = StateAtRisk
	}
	return e
}

// Remaining returns the time left, such as "3 days", or "expired".
func (e Ending) Remaining() string {
	const century = 100 * 365 * 24 * 60 * 60 // a time.Duration overflows after 292 years

	switch {
	case e.RemainingSeconds <= 0:
		return "expired"
	case e.RemainingSeconds > century:
		return "100+ years"
	default:
		return span(time.Duration(e.RemainingSeconds) * time.Second)
	}
}

// KeyWithAlias returns "KMS key ID (ALIAS)". The alias may be empty.
func KeyWithAlias(id, alias string) string {
	if alias == "" {
		return "KMS key " + id
	}
	return "KMS key " + id + " (" + alias + ")"
}

// Sentence says what ends when, and what fails.
func (e Ending) Sentence() string {
	if e.RemainingSeconds <= 0 {
		return fmt.Sprintf("%s expired on %s. %s", e.What, date(e.End), e.Fails)
	}
	return fmt.Sprintf("%s expires on %s. After that: %s", e.What, date(e.End), e.Fails)
}
