package access

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"maps"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
)

// DefaultGrantsPerKey is AWS's quota (AWS KMS Developer Guide, "Resource quotas").
const DefaultGrantsPerKey = 50_000

func (s *Service) CreateGrant(ctx context.Context, call *operation.Call, in *kms.CreateGrantInput) (*kms.CreateGrantOutput, error) {
	g, err := parseGrant(in)
	if err != nil {
		return nil, err
	}
	k, err := s.UsableKey(ctx, call, grantAccess(in, g), *in.KeyId)
	if err != nil {
		return nil, err
	}
	if err := checkGrantKey(k.Key, g); err != nil {
		return nil, err
	}
	if err := s.bindPrincipals(ctx, in, g); err != nil {
		return nil, err
	}
	g.Scope, g.KeyID, g.Issuer, g.Created = k.Scope, k.ID, call.Caller.Account, s.Now.Instant()
	g.NeedsIAM = g.Foreign()
	g.Fingerprint = fingerprint(g)
	g.ID = newGrantID(g, k.ARN)
	if aws.ToBool(in.DryRun) {
		return nil, exception.DryRun
	}
	if err := s.storeGrant(ctx, call, k, g); err != nil {
		return nil, err
	}
	token := s.Tokens.issue(tokenFacts{k.ARN, g.ID, g.Grantee.Handle()})
	return &kms.CreateGrantOutput{GrantId: &g.ID, GrantToken: &token}, nil
}

// parseGrant checks the parameters of CreateGrant that do not depend on the key or principals.
func parseGrant(in *kms.CreateGrantInput) (*keys.Grant, error) {
	g := &keys.Grant{Name: aws.ToString(in.Name)}
	for _, o := range in.Operations {
		if !slices.Contains(g.Operations, o) {
			g.Operations = append(g.Operations, o)
		}
	}
	if len(g.Operations) == 1 && g.Operations[0] == types.GrantOperationCreateGrant {
		return nil, exception.Invalid("Grants must not contain only the CreateGrant operation.")
	}
	if err := checkPrincipals(in); err != nil {
		return nil, err
	}
	g.RetiringService = in.RetiringServicePrincipal != nil
	if c := in.Constraints; c != nil {
		g.SourceARN = aws.ToString(c.SourceArn)
		g.Equals, g.Subset = dropEmptyConstraint(c.EncryptionContextEquals, c.EncryptionContextSubset)
		if g.Equals != nil && g.Subset != nil { // earlier releases accepted both, so stored grants may have them
			return nil, exception.Invalid("More than one constraint supplied")
		}
	}
	if err := checkConstraint(g.Equals); err != nil {
		return nil, err
	}
	return g, checkConstraint(g.Subset)
}

// checkPrincipals checks the combination of the members that name principals (AWS KMS API Reference, CreateGrant).
func checkPrincipals(in *kms.CreateGrantInput) error {
	for _, service := range []*string{in.GranteeServicePrincipal, in.RetiringServicePrincipal} {
		if service != nil && !keys.IsService(*service) {
			return invalidPrincipal(*service)
		}
	}
	var source *string
	if in.Constraints != nil {
		source = in.Constraints.SourceArn
	}
	toService := in.GranteeServicePrincipal != nil
	switch {
	case !toService && in.GranteePrincipal == nil:
		return exception.Missing("granteePrincipal")
	case toService && in.GranteePrincipal != nil:
		return exception.Invalid("Specify either GranteePrincipal or GranteeServicePrincipal, but not both.")
	case in.RetiringPrincipal != nil && in.RetiringServicePrincipal != nil:
		return exception.Invalid("Specify either RetiringPrincipal or RetiringServicePrincipal, but not both.")
	case !toService && source != nil: // ignoring it would widen the grant
		return exception.Unsupported("The grant constraint SourceArn is supported only with GranteeServicePrincipal.")
	case toService && !arn.Is(aws.ToString(source)), toService && len(*source) > maxSourceARN:
		return exception.Invalid("A grant with GranteeServicePrincipal must have an ARN as its constraint SourceArn.")
	case toService && in.RetiringPrincipal == nil && in.RetiringServicePrincipal == nil:
		return exception.Invalid("A grant with GranteeServicePrincipal must have RetiringPrincipal or RetiringServicePrincipal.")
	}
	return nil
}

// dropEmptyConstraint drops an empty constraint if the other one is not empty. Terraform's AWS provider always sends
// both. An empty EncryptionContextEquals next to a non-empty subset would never match.
func dropEmptyConstraint(equals, subset map[string]string) (_, _ map[string]string) {
	switch {
	case len(equals) == 0 && len(subset) > 0:
		return nil, subset
	case len(subset) == 0 && len(equals) > 0:
		return equals, nil
	}
	return equals, subset
}

// bindPrincipals sets the principals of the grant.
func (s *Service) bindPrincipals(ctx context.Context, in *kms.CreateGrantInput, g *keys.Grant) (err error) {
	grantee, retiring := cmp.Or(in.GranteePrincipal, in.GranteeServicePrincipal), cmp.Or(in.RetiringPrincipal, in.RetiringServicePrincipal)
	g.Grantee, err = s.party(ctx, *grantee)
	if err != nil || retiring == nil {
		return err
	}
	g.Retiring, err = s.party(ctx, *retiring)
	return err
}

// storeGrant stores g. If the key has a grant with the same name and properties, it sets g.ID to the ID of that grant.
func (s *Service) storeGrant(ctx context.Context, call *operation.Call, k *keys.Snapshot, g *keys.Grant) error {
	fresh := g.ID
	err := s.changeGrant(ctx, call, k, g, func(tx keys.Tx) error {
		current, err := tx.Key(k.Scope, k.ID)
		replaced := err == nil && !current.Created.Equal(k.Created)
		if replaced || errors.Is(err, fault.ErrNotFound) {
			return exception.KeyNotFound(k.Scope, k.ID)
		}
		if err != nil {
			return err
		}
		if err := s.Records.CheckState("CreateGrant", current); err != nil {
			return err
		}
		g.ID, err = s.insertGrant(tx, g, fresh)
		if err != nil {
			return err
		}
		call.Event.Response.Add("grantId", g.ID)
		call.Event.Response.Add("keyId", k.ARN)
		return nil
	})
	return err
}

// insertGrant inserts g with the ID fresh, unless the grant exists. It returns the ID of the stored grant.
func (s *Service) insertGrant(tx keys.Tx, g *keys.Grant, fresh string) (string, error) {
	if g.Fingerprint != "" {
		same, err := tx.SameGrant(g.Scope, g.KeyID, g.Fingerprint)
		if err == nil || !errors.Is(err, fault.ErrNotFound) {
			return same, err
		}
	}
	n, err := tx.CountGrants(g.Scope, g.KeyID)
	if err != nil {
		return "", err
	}
	if n >= s.GrantsPerKey {
		return "", exception.OverQuota("Grants per key", s.GrantsPerKey, n)
	}
	made := *g
	made.ID = fresh
	return fresh, tx.InsertGrant(&made)
}

// changeGrant changes one grant and stores the call's event.
func (s *Service) changeGrant(ctx context.Context, call *operation.Call, k *keys.Snapshot, g *keys.Grant, fn func(keys.Tx) error) error {
	t := keys.Touched{Grants: []keys.GrantRef{k.GrantsTo(g.Grantee.Handle())}}
	if err := s.Records.Change(ctx, call.Event, t, fn); err != nil {
		return exception.Internal("changing a grant", err)
	}
	return nil
}

// Limits of a grant constraint (AWS KMS API Reference, GrantConstraints).
const (
	maxConstraintPairs = 8
	maxConstraint      = 384 // total number of characters in keys and values
)

// maxSourceARN is IAM's limit for the length of an ARN. KMS publishes none.
const maxSourceARN = 2048

var errGrantID = fault.New("InvalidGrantIdException", "The request was rejected because the specified GrantId is not valid.")

func isGrantID(id string) bool { return len(id) == 64 && keys.IsHex(id) }

func grantNotFound(id string) error {
	return fault.New("NotFoundException", "Grant ID %s not found", id)
}

func checkConstraint(pairs map[string]string) error {
	if len(pairs) > maxConstraintPairs {
		return exception.Invalid("A grant constraint can have at most %d encryption context pairs.", maxConstraintPairs)
	}
	n := 0
	for name, value := range pairs {
		n += utf8.RuneCountInString(name) + utf8.RuneCountInString(value)
	}
	if n > maxConstraint {
		return exception.Invalid("A grant constraint can have at most %d characters.", maxConstraint)
	}
	return nil
}

// Operations that a grant can allow for all keys, for symmetric encryption keys and by key usage (AWS KMS Developer
// Guide, "Grant operations").
var (
	anyKeysOperations = []types.GrantOperation{
		types.GrantOperationDescribeKey, types.GrantOperationCreateGrant, types.GrantOperationRetireGrant,
	}
	symmetricOperations = []types.GrantOperation{
		types.GrantOperationDecrypt, types.GrantOperationEncrypt, types.GrantOperationGenerateDataKey,
		types.GrantOperationGenerateDataKeyWithoutPlaintext, types.GrantOperationGenerateDataKeyPair,
		types.GrantOperationGenerateDataKeyPairWithoutPlaintext, types.GrantOperationReEncryptFrom, types.GrantOperationReEncryptTo,
	}
	usageOperations = map[types.KeyUsageType][]types.GrantOperation{
		types.KeyUsageTypeEncryptDecrypt: {
			types.GrantOperationDecrypt, types.GrantOperationEncrypt, types.GrantOperationReEncryptFrom, types.GrantOperationReEncryptTo,
			types.GrantOperationGetPublicKey,
		},
		types.KeyUsageTypeSignVerify:             {types.GrantOperationSign, types.GrantOperationVerify, types.GrantOperationGetPublicKey},
		types.KeyUsageTypeGenerateVerifyMac:      {types.GrantOperationGenerateMac, types.GrantOperationVerifyMac},
		types.KeyUsageTypeKeyAgreement:           {types.GrantOperationDeriveSharedSecret, types.GrantOperationGetPublicKey},
		types.KeyUsageTypeEncapsulateDecapsulate: {types.GrantOperationEncapsulate, types.GrantOperationDecapsulate, types.GrantOperationGetPublicKey},
	}
)

// ownOperations returns the cryptographic operations that a key supports.
func ownOperations(k *keys.Key) []types.GrantOperation {
	if k.Spec == types.KeySpecSymmetricDefault {
		return symmetricOperations
	}
	return usageOperations[k.Usage]
}

// checkGrantKey checks that k supports the operations and constraints of the grant.
func checkGrantKey(k *keys.Key, g *keys.Grant) error {
	own := ownOperations(k)
	for _, o := range g.Operations {
		if !slices.Contains(anyKeysOperations, o) && !slices.Contains(own, o) {
			return exception.Invalid("The grant operation %s is not supported for a KMS key with key spec %s and key usage %s.", o, k.Spec, k.Usage)
		}
	}
	constrained := g.Equals != nil || g.Subset != nil
	if constrained && k.Spec != types.KeySpecSymmetricDefault {
		return exception.Invalid("Grant constraints are supported for symmetric encryption KMS keys only.")
	}
	return nil
}

// grantAccess returns the access request of CreateGrant.
func grantAccess(in *kms.CreateGrantInput, g *keys.Grant) Request {
	q := ToGrants("CreateGrant")
	q.GrantTokens = in.GrantTokens
	q.child = g
	q.addConstraints(g)
	operations := make([]string, len(g.Operations))
	for i, o := range g.Operations {
		operations[i] = string(o)
	}
	q.add("kms:grantoperations", operations...)
	for key, value := range map[string]*string{
		"kms:granteeprincipal": in.GranteePrincipal, "kms:granteeserviceprincipal": in.GranteeServicePrincipal,
		"kms:retiringprincipal": in.RetiringPrincipal, "kms:retiringserviceprincipal": in.RetiringServicePrincipal,
		"kms:grantconstraintsourcearn": operation.Optional(g.SourceARN),
	} {
		if value != nil {
			q.add(key, *value)
		}
	}
	return q
}

// addConstraints adds the condition keys for the constraints of a grant. Their pairs are the request's encryption context (AWS KMS Developer
// Guide, "kms:EncryptionContext:context-key").
func (q *Request) addConstraints(g *keys.Grant) {
	q.EncryptionContext = make(map[string]string, len(g.Equals)+len(g.Subset))
	var constraints []string
	for name, pairs := range map[string]map[string]string{"EncryptionContextEquals": g.Equals, "EncryptionContextSubset": g.Subset} {
		if pairs != nil {
			constraints = append(constraints, name)
		}
		maps.Copy(q.EncryptionContext, pairs)
	}
	if slices.Sort(constraints); constraints != nil {
		q.add("kms:grantconstrainttype", constraints...)
	}
}

// ToGrants returns the access request of an operation on grants. kms:GrantIsForAWSResource is false because AWS
// services do not call keyward.
func ToGrants(operation string) Request {
	q := To(operation)
	q.add("kms:grantisforawsresource", "false")
	return q
}

// allowsChild reports whether a grant allows creating another one. The child must not allow more operations, and its
// constraints must be at least as strict (AWS KMS Developer Guide, "Grants in AWS KMS").
func allowsChild(parent *policy.Grant, child *keys.Grant) bool {
	for _, o := range child.Operations {
		if !slices.Contains(parent.Operations, string(o)) {
			return false
		}
	}
	sameContext := child.Equals != nil && policy.SameContext(parent.EncryptionContextEquals, child.Equals)
	if parent.EncryptionContextEquals != nil && !sameContext {
		return false
	}
	subset := parent.EncryptionContextSubset
	return policy.ContextIncludes(child.Equals, subset) || policy.ContextIncludes(child.Subset, subset)
}

// fingerprint returns a hash of all properties of a named grant. The order of operations does not matter (AWS KMS API
// Reference, CreateGrant, Name).
func fingerprint(g *keys.Grant) string {
	if g.Name == "" {
		return ""
	}
	var b []byte
	for _, part := range []string{g.Name, g.Issuer, g.Grantee.Handle(), g.Retiring.Handle()} {
		b = keys.AppendCounted(b, part)
	}
	operations := slices.Sorted(slices.Values(g.Operations))
	b = binary.BigEndian.AppendUint32(b, uint32(len(operations)))
	for _, o := range operations {
		b = keys.AppendCounted(b, string(o))
	}
	b = appendPairs(appendPairs(b, g.Equals), g.Subset)
	if g.SourceARN != "" || g.RetiringService { // other grants keep the fingerprints of earlier releases
		b = strconv.AppendBool(keys.AppendCounted(b, g.SourceARN), g.RetiringService)
	}
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// newGrantID returns the ID of a new grant for the key with this ARN: 64 hex digits. A named grant gets the same ID again if it is created
// again after it was revoked.
func newGrantID(g *keys.Grant, keyARN string) string {
	if g.Name != "" {
		sum := sha256.Sum256(keys.AppendCounted(keys.AppendCounted(nil, keyARN), g.Fingerprint))
		return hex.EncodeToString(sum[:])
	}
	var b [32]byte
	_, _ = rand.Read(b[:]) // rand.Read never returns an error
	return hex.EncodeToString(b[:])
}

// appendPairs encodes a nil map differently from an empty one.
func appendPairs(b []byte, pairs map[string]string) []byte {
	if pairs == nil {
		return append(b, 0)
	}
	b = binary.BigEndian.AppendUint32(append(b, 1), uint32(len(pairs)))
	for _, name := range slices.Sorted(maps.Keys(pairs)) {
		b = keys.AppendCounted(keys.AppendCounted(b, name), pairs[name])
	}
	return b
}
