package emulator

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/arn"
	"keyward/internal/services/kms/keys"
)

// Key is a KMS key in the emulator.
type Key struct {
	// Key has the identity, type, state, description and policy, but no key material.
	keys.Key
	Aliases []string
}

// KMS reads the emulator's keys. It cannot use the SDK: for a stack's key, Moto 5.1 returns the
// policy as an object, and fails in DescribeKey.
type KMS struct {
	Proxy       *Proxy
	AccessKeyID string // from which some emulators derive the account
}

// Aliases maps the alias names of a Region to key IDs, except those of AWS managed keys. If two
// stacks have the same alias, as Moto allows, the later one wins.
func (k KMS) Aliases(ctx context.Context, region string) (map[string]string, error) {
	all, err := k.list(ctx, region, "ListAliases")

	targets := map[string]string{}
	for _, a := range all {
		if !strings.HasPrefix(a.AliasName, "alias/aws/") {
			targets[a.AliasName] = a.target()
		}
	}
	return targets, err
}

// Find returns the key with an ID or alias name in a Region, or nil.
func (k KMS) Find(ctx context.Context, region, name string) (*Key, error) {
	aliases, err := k.Aliases(ctx, region)
	id := cmp.Or(aliases[name], name)
	if err != nil || !keys.WellFormed(id) {
		return nil, err
	}

	all, err := k.list(ctx, region, "ListKeys")
	n := slices.IndexFunc(all, func(e entry) bool { return e.KeyID == id })
	if err != nil || n < 0 {
		return nil, err
	}
	address, err := arn.Parse(all[n].KeyARN)
	if err != nil {
		return nil, err
	}

	key := &Key{Key: k.describe(ctx, region, id)}
	key.Scope, key.ID = arn.Scope{Account: address.Account, Region: region}, id
	for alias, target := range aliases {
		if target == id {
			key.Aliases = append(key.Aliases, alias)
		}
	}
	key.Policy, err = k.policy(ctx, region, id)
	return key, err
}

// describe returns a key's type, state and description. If DescribeKey fails, it returns those of a
// new key.
func (k KMS) describe(ctx context.Context, region, id string) keys.Key {
	var out struct {
		KeyMetadata struct {
			KeySpec, CustomerMasterKeySpec types.KeySpec
			KeyUsage                       types.KeyUsageType
			KeyState                       types.KeyState
			Enabled                        *bool
			Description                    string
			DeletionDate                   float64
		}
	}
	_ = k.call(ctx, region, "DescribeKey", map[string]string{"KeyId": id}, &out)

	m := out.KeyMetadata
	key := keys.Key{
		Spec:        cmp.Or(m.KeySpec, m.CustomerMasterKeySpec, types.KeySpecSymmetricDefault),
		Usage:       cmp.Or(m.KeyUsage, types.KeyUsageTypeEncryptDecrypt),
		State:       cmp.Or(m.KeyState, types.KeyStateEnabled),
		Description: m.Description,
	}
	if key.State == types.KeyStateEnabled && m.Enabled != nil && !*m.Enabled { // Moto changes only this field
		key.State = types.KeyStateDisabled
	}
	if m.DeletionDate > 0 {
		key.DeletionDate = time.Unix(int64(m.DeletionDate), 0).UTC()
	}
	return key
}

// entry is an element of the output of ListKeys or ListAliases.
type entry struct{ KeyID, KeyARN, AliasName, TargetKeyID string }

// target returns the ID of an alias's key. A template can specify that key by its ARN.
func (e entry) target() string { return e.TargetKeyID[strings.LastIndex(e.TargetKeyID, "/")+1:] }

func (k KMS) list(ctx context.Context, region, operation string) (all []entry, _ error) {
	for in := map[string]string{}; ; {
		var page struct {
			Keys, Aliases []entry
			NextMarker    string
		}
		if err := k.call(ctx, region, operation, in, &page); err != nil {
			return nil, err
		}

		all = slices.Concat(all, page.Keys, page.Aliases)
		if page.NextMarker == "" || page.NextMarker == in["Marker"] {
			return all, nil
		}
		in["Marker"] = page.NextMarker
	}
}

func (k KMS) policy(ctx context.Context, region, id string) (text string, _ error) {
	var out struct{ Policy json.RawMessage }
	err := k.call(ctx, region, "GetKeyPolicy", map[string]string{"KeyId": id, "PolicyName": keys.PolicyName}, &out)

	if json.Unmarshal(out.Policy, &text) != nil {
		text = string(out.Policy)
	}
	return text, err
}

// call sends a request with a dummy signature. Emulators read only its scope.
func (k KMS) call(ctx context.Context, region, operation string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}

	date := time.Now().UTC().Format("20060102T150405Z")
	header := http.Header{
		"Content-Type": {"application/x-amz-json-1.1"},
		"X-Amz-Target": {"TrentService." + operation},
		"X-Amz-Date":   {date},
		"Authorization": {fmt.Sprintf("AWS4-HMAC-SHA256 Credential=%s/%s/%s/kms/aws4_request, "+
			"SignedHeaders=host, Signature=0", k.AccessKeyID, date[:8], region)},
	}

	status, response, err := k.Proxy.ask(ctx, http.MethodPost, "/", header, bytes.NewReader(body))
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("%s has status %d", operation, status)
	}
	if err != nil {
		return err
	}
	return json.Unmarshal(response, out)
}
