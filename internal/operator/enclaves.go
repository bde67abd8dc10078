package operator

import (
	"context"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/base/usertext"
	"keyward/internal/services/kms/attestation"
)

// Enclaves has the roots that the installation trusts for attestation documents.
type Enclaves interface {
	// Roots reads the stored roots. The test CA is not among them.
	Roots(context.Context) ([]*x509.Certificate, error)
	// SetRoots replaces the stored roots, and stores the event in the same transaction.
	SetRoots(context.Context, *audit.Event, []*x509.Certificate) error
	// TestCA returns nil unless this process runs with --dev.
	TestCA() (*attestation.TestCA, error)
}

// PutEnclaveRootsInput replaces the trusted roots.
type PutEnclaveRootsInput struct {
	Roots *string // certificates in PEM; absent for none
}

// PutEnclaveRootsOutput has a warning for each node that may still trust the earlier roots.
type PutEnclaveRootsOutput struct{ SilentNodes []string }

// ListEnclaveRootsInput is empty.
type ListEnclaveRootsInput struct{}

// ListEnclaveRootsOutput has the trusted roots.
type ListEnclaveRootsOutput struct {
	Roots        []EnclaveRoot
	TrustsTestCA *bool
}

// EnclaveRoot describes a certificate.
type EnclaveRoot struct {
	Subject, Fingerprint *string
	NotAfter             *time.Time
}

// AttestTestEnclaveInput describes an enclave that does not exist.
type AttestTestEnclaveInput struct {
	PublicKey  []byte            // SubjectPublicKeyInfo, DER
	Pcrs       map[string]string // hexadecimal values by index
	AgeSeconds *int64
}

// AttestTestEnclaveOutput has a document of the test CA.
type AttestTestEnclaveOutput struct{ AttestationDocument []byte }

func (s *KeyService) putEnclaveRoots(ctx context.Context, c *operation.Call, in *PutEnclaveRootsInput) (_ *PutEnclaveRootsOutput, err error) {
	var roots []*x509.Certificate
	if in.Roots != nil {
		if roots, err = usertext.Certificates([]byte(*in.Roots)); err != nil {
			return nil, fault.New("ValidationException", "Roots must be PEM-encoded certificates: %s.", err)
		}
	}
	fingerprints := []string{}
	for _, root := range roots {
		if err := attestation.CheckRoot(root, time.Now()); err != nil {
			return nil, fault.New("ValidationException", "The certificate %s.", err)
		}
		fingerprints = append(fingerprints, attestation.Fingerprint(root))
	}
	c.Event.Request.Add("fingerprints", fingerprints)
	if err := s.Enclaves.SetRoots(ctx, c.Event, roots); err != nil {
		return nil, err
	}
	return &PutEnclaveRootsOutput{s.confirmChange(ctx, c)}, nil
}

func (s *KeyService) listEnclaveRoots(ctx context.Context, _ *operation.Call, _ *ListEnclaveRootsInput) (*ListEnclaveRootsOutput, error) {
	roots, err := s.Enclaves.Roots(ctx)
	if err != nil {
		return nil, err
	}
	ca, err := s.Enclaves.TestCA()
	out := &ListEnclaveRootsOutput{TrustsTestCA: new(ca != nil)}
	for _, root := range roots {
		out.Roots = append(out.Roots, EnclaveRoot{new(root.Subject.String()), new(attestation.Fingerprint(root)), &root.NotAfter})
	}
	return out, err
}

func (s *KeyService) attestTestEnclave(_ context.Context, c *operation.Call, in *AttestTestEnclaveInput) (*AttestTestEnclaveOutput, error) {
	ca, err := s.Enclaves.TestCA()
	if err != nil {
		return nil, err
	}
	if ca == nil {
		return nil, fault.New("UnsupportedOperationException", "Test attestation documents can be created only while "+
			"keyward runs with --dev.")
	}
	pcrs, err := parsePCRs(in.Pcrs)
	if err == nil {
		_, err = attestation.ParseKey(in.PublicKey)
	}
	if err != nil {
		return nil, fault.New("ValidationException", "The enclave is invalid: %s.", err)
	}
	c.Event.Request.Add("pcrs", in.Pcrs)
	document, err := ca.Attest(in.PublicKey, pcrs, time.Now().Add(-time.Duration(aws.ToInt64(in.AgeSeconds))*time.Second))
	return &AttestTestEnclaveOutput{document}, err
}

func parsePCRs(texts map[string]string) (map[int][]byte, error) {
	pcrs := map[int][]byte{}
	for name, text := range texts {
		index, err := strconv.Atoi(name)
		if err != nil || name != strconv.Itoa(index) {
			return nil, fmt.Errorf("%.20q is not the index of a PCR, such as 0 or 8", name)
		}
		if pcrs[index], err = hex.DecodeString(text); err != nil {
			return nil, fmt.Errorf("PCR %d must be pairs of hexadecimal digits", index)
		}
		if err := attestation.CheckPCR(index, pcrs[index]); err != nil {
			return nil, err
		}
	}
	return pcrs, nil
}
