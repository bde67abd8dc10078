package use

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/attestation"
	"keyward/internal/services/kms/exception"
)

// recipient is the verified enclave that gets the secret of a call. It is nil if the caller gets the secret in plaintext.
type recipient struct {
	pcrs map[int][]byte
	key  *attestation.Key
}

// recipientOf verifies the member Recipient of a request, and adds the enclave to the event. It returns nil only if the member is absent.
func (s *Service) recipientOf(ctx context.Context, call *operation.Call, in *types.RecipientInfo) (*recipient, error) {
	if in == nil {
		return nil, nil
	}
	enclave, err := s.verifyDocument(ctx, in.AttestationDocument)
	if err != nil {
		return nil, err
	}
	recordEnclave(call, enclave)
	key, err := attestation.ParseKey(enclave.PublicKey)
	if err != nil {
		return nil, unusableKey(err)
	}
	return &recipient{enclave.PCRs, key}, nil
}

func (s *Service) verifyDocument(ctx context.Context, data []byte) (enclave *attestation.Enclave, err error) {
	document, err := attestation.Parse(data)
	if errors.Is(err, attestation.ErrNitroTPM) {
		return nil, fault.New("UnsupportedOperationException", "NitroTPM attestation documents are not supported. "+
			"Only Nitro Enclaves documents are.")
	}
	if err != nil {
		return nil, fault.New("ValidationException", "AWS KMS cannot parse the attestation document.").Because(err)
	}
	err = s.Material.Default.WithAttestationSlot(ctx, func() error {
		roots, err := s.EnclaveRoots(ctx) // after the wait for the slot, during which a root may be removed
		if err != nil {
			return err
		}
		// This is the machine's clock, because enclaves do not know how far the installation's clock was moved.
		if enclave, err = document.Verify(roots, time.Now()); err != nil {
			return exception.Invalid("The attestation document %s.", err)
		}
		return nil
	})
	if err != nil {
		return nil, exception.Internal("verifying an attestation document", err)
	}
	return enclave, nil
}

// recordEnclave adds the same members to the event as AWS (AWS KMS Developer Guide, "Monitoring requests for Nitro enclaves").
func recordEnclave(call *operation.Call, e *attestation.Enclave) {
	var m audit.Members
	m.Add("attestationDocumentModuleId", e.ModuleID)
	for _, index := range []int{0, 1, 2, 3, 4, 8} {
		name := "PCR" + strconv.Itoa(index)
		if index == 0 {
			name = "ImageDigest"
		}
		if value, ok := e.PCRs[index]; ok {
			m.Add("attestationDocumentEnclave"+name, base64.StdEncoding.EncodeToString(value))
		}
	}
	call.Event.Additional.AddOnce("recipient", m)
}

// conditions returns the request's other condition keys together with the recipient's.
func (r *recipient) conditions(others []access.Condition) []access.Condition {
	if r == nil {
		return others
	}
	all := slices.Clone(others) // requests share them
	for index, value := range r.pcrs {
		values := []string{hex.EncodeToString(value)}
		all = append(all, access.Condition{Key: "kms:recipientattestation:pcr" + strconv.Itoa(index), Values: values})
		if index == 0 {
			all = append(all, access.Condition{Key: "kms:recipientattestation:imagesha384", Values: values})
		}
	}
	return all
}

// deliver returns the two members of an answer that can have its secret. Only one of them is set. With a recipient, it wipes the secret.
func (r *recipient) deliver(secret []byte) (plaintext, forRecipient []byte, err error) {
	if r == nil {
		return secret, nil, nil
	}
	defer clear(secret)
	if forRecipient, err = r.key.Envelop(secret); err != nil {
		return nil, nil, unusableKey(err)
	}
	return nil, forRecipient, nil
}

// materialID returns the KeyMaterialId of Decrypt and GenerateDataKey, which AWS omits for a recipient.
func (r *recipient) materialID(id *string) *string {
	if r != nil {
		return nil
	}
	return id
}

func unusableKey(cause error) error {
	return exception.Invalid("The attestation document has no usable key: %s.", cause)
}
