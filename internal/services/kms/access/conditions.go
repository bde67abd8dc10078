package access

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
)

// Condition keys of request parameters (AWS KMS Developer Guide, "AWS KMS condition keys").
const (
	encryptionAlgorithm            = "kms:encryptionalgorithm"
	reEncryptOnSameKey             = "kms:reencryptonsamekey"
	ConditionDataKeyPairSpec       = "kms:datakeypairspec"
	signingAlgorithm               = "kms:signingalgorithm"
	ConditionMessageType           = "kms:messagetype"
	ConditionMacAlgorithm          = "kms:macalgorithm"
	ConditionKeyAgreementAlgorithm = "kms:keyagreementalgorithm"
	ConditionRotationPeriod        = "kms:rotationperiodindays"
	ConditionPolicyName            = "kms:policyname"
	ConditionPendingWindow         = "kms:schedulekeydeletionpendingwindowindays"
)

// trailingDays is the condition key for the days since a key's last use. Only DisableKey and ScheduleKeyDeletion have it.
const trailingDays = "kms:trailingdayswithoutkeyusage"

// WithSymmetric holds the condition keys of most requests. It is shared and never modified.
var WithSymmetric = []Condition{{encryptionAlgorithm, []string{string(types.EncryptionAlgorithmSpecSymmetricDefault)}}}

// WithEncryption returns the condition keys of operations that encrypt or decrypt.
func WithEncryption(algorithm types.EncryptionAlgorithmSpec) []Condition {
	if algorithm == types.EncryptionAlgorithmSpecSymmetricDefault {
		return WithSymmetric
	}
	return With(encryptionAlgorithm, algorithm)
}

// WithReEncryption returns the condition keys of ReEncrypt for either of its keys.
func WithReEncryption(algorithm string, onSameKey bool) []Condition {
	return append(With(encryptionAlgorithm, algorithm), Condition{reEncryptOnSameKey, []string{strconv.FormatBool(onSameKey)}})
}

// WithSigning returns the condition keys of Sign and Verify.
func WithSigning(algorithm types.SigningAlgorithmSpec, message types.MessageType) []Condition {
	return append(With(signingAlgorithm, algorithm), Condition{ConditionMessageType, []string{string(message)}})
}

// With returns a list with one condition key.
func With[Value ~string](key string, value Value) []Condition {
	return []Condition{{key, []string{string(value)}}}
}

// keyContext provides the condition keys of one access request (AWS KMS Developer Guide, "AWS KMS condition keys").
// They describe the request's parameters, the key and its tags. Values are computed on demand.
type keyContext struct {
	request policy.Request
	service *Service
	ctx     context.Context // valid for the duration of the call; policy.Context has no parameter for it
	call    *operation.Call
	access  Request
	target  Target
	failure error    // error while reading a value
	idle    []string // value of trailingDays, once it was read
	adopted bool     // the key is a copy of another emulator's
}

// Lookup implements policy.Context.
func (c *keyContext) Lookup(key string) ([]string, bool) {
	for i := range c.access.Conditions {
		if c.access.Conditions[i].Key == key {
			return c.access.Conditions[i].Values, true
		}
	}
	switch key {
	case "kms:calleraccount":
		return []string{c.call.Caller.Account}, true
	case "kms:requestalias":
		return single(c.target.Alias)
	case "kms:encryptioncontextkeys":
		if c.access.EncryptionContext == nil {
			return nil, false
		}
		return slices.Sorted(maps.Keys(c.access.EncryptionContext)), true
	}
	if name, ok := strings.CutPrefix(key, "kms:encryptioncontext:"); ok {
		return folded(maps.All(c.access.EncryptionContext), name)
	}
	if c.target.Key == nil {
		return nil, false
	}
	return c.ofKey(key)
}

// ofKey returns the condition keys that describe an existing key.
func (c *keyContext) ofKey(key string) ([]string, bool) {
	k := c.target.Key
	switch key {
	case "kms:keyspec", "kms:customermasterkeyspec":
		return []string{string(k.Spec)}, true
	case "kms:keyusage", "kms:customermasterkeyusage":
		return []string{string(k.Usage)}, true
	case "kms:keyorigin":
		return []string{string(k.Origin)}, true
	case "kms:multiregion":
		return []string{strconv.FormatBool(k.MultiRegion())}, true
	case "kms:multiregionkeytype":
		return single(multiRegionType(k.Key))
	case "kms:resourcealiases":
		return c.aliases(k)
	case trailingDays:
		return c.idleDays(k)
	}
	if name, ok := strings.CutPrefix(key, "aws:resourcetag/"); ok {
		return folded(tagPairs(k), name)
	}
	return nil, false
}

func multiRegionType(k *keys.Key) string {
	switch {
	case !k.MultiRegion():
		return ""
	case k.Primary():
		return "PRIMARY"
	default:
		return "REPLICA"
	}
}

// aliases returns the aliases of the key. If they cannot be read, the access check fails.
func (c *keyContext) aliases(k *keys.Snapshot) ([]string, bool) {
	names, err := c.service.Records.AliasesOf(c.ctx, k.Ref())
	if err != nil {
		c.failure = exception.Internal("reading the aliases of a key", err)
		return nil, false
	}
	return names, len(names) > 0
}

func hasIdleDays(action string) bool {
	return action == "DisableKey" || action == "ScheduleKeyDeletion"
}

// idleDays returns the whole days since the last use of the key, its creation or the end of unknown uses, whichever is latest. The store has
// the uses of all nodes, so no cache may answer. If it cannot be read, the access check fails.
func (c *keyContext) idleDays(k *keys.Snapshot) ([]string, bool) {
	if !hasIdleDays(c.access.Operation) {
		return nil, false
	}
	if c.idle == nil && c.failure == nil {
		_, waitErr := c.service.Store.AwaitUses(c.ctx)
		last, tracked, err := c.service.Store.LastUse(c.ctx, k.Scope, k.ID)
		if err := errors.Join(waitErr, err); err != nil {
			c.failure = exception.Internal("reading the last use of a key", err)
			return nil, false
		}
		since := slices.MaxFunc([]time.Time{last.Time, k.Created, tracked}, time.Time.Compare)
		days := max(0, c.call.Time.Sub(since)/(24*time.Hour)) // another node's clock may be ahead
		c.idle = []string{strconv.Itoa(int(days))}
	}
	return c.idle, c.idle != nil
}

func tagPairs(k *keys.Snapshot) func(func(string, string) bool) {
	return func(yield func(string, string) bool) {
		for _, t := range k.Tags {
			if !yield(aws.ToString(t.TagKey), aws.ToString(t.TagValue)) {
				return
			}
		}
	}
}

// folded returns the values of all names that equal name in lower case, because condition keys are case-insensitive.
// Policies are converted with strings.ToLower too, so "ſ" does not match "s".
func folded(pairs func(func(string, string) bool), name string) (values []string, present bool) {
	for n, v := range pairs {
		if strings.ToLower(n) == name {
			values, present = append(values, v), true
		}
	}
	return values, present
}

func single(value string) ([]string, bool) {
	if value == "" {
		return nil, false
	}
	return []string{value}, true
}
