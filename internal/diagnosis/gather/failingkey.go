package gather

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/arn"
	"keyward/internal/diagnosis"
)

// Limits for each failing key. CloudTrail allows only two lookups per second.
const (
	furtherLookups = 2  // after the first, and before one for a refused caller
	refusedCallers = 10 // whose permissions are examined
)

// examine reads the facts about the most suspect keys. about is the key of the diagnosis, or nil.
func (s *search) examine(ctx context.Context, stores []diagnosis.Store, about *diagnosis.Key) []diagnosis.FailingKey {
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	slices.SortStableFunc(s.suspects, func(a, b diagnosis.FailingKey) int { return cmp.Compare(s.suspicion(&b), s.suspicion(&a)) })
	if n := len(s.suspects) - failingKeys; n > 0 {
		s.miss(fmt.Sprintf("whether calls fail with %d more keys, such as %s. Use --key to examine one", n, s.suspects[failingKeys].ARN))
		s.suspects = s.suspects[:failingKeys]
	}
	for n := range s.suspects {
		k := &s.suspects[n]
		if err := s.readUses(ctx, k); err != nil {
			s.unseen = append(s.unseen, unreadCalls("the failed calls with "+k.ARN, missing("cloudtrail:LookupEvents", err)))
		}
		k.Name = k.ARN
		if about != nil {
			k.Key = *about
		}
		if k.ARN == "" || !slices.ContainsFunc(k.Uses, func(e diagnosis.Event) bool { return e.FailedLately(s.now) }) {
			continue
		}
		if about == nil {
			s.describe(ctx, k)
		}
		at := slices.IndexFunc(stores, func(st diagnosis.Store) bool {
			return aws.ToString(st.Entry.CustomKeyStoreId) == aws.ToString(k.Metadata.CustomKeyStoreId)
		})
		if at >= 0 && k.Metadata.KeyState == kmstypes.KeyStatePendingDeletion {
			k.Gone = slices.ContainsFunc(stores[at].Lost.Value.Material, func(m diagnosis.LostMaterial) bool { return m.KeyId == *k.Metadata.KeyId && m.Problem != "" })
		}
		switch {
		case k.Withdrawn():
			k.Changes = s.readKeyChanges(ctx, k.ARN, diagnosis.StateChanges)
		case at >= 0 && stores[at].Cluster.Value != nil:
			entry := stores[at].Entry
			k.Changes = s.readChanges(ctx, []string{*entry.CustomKeyStoreId, aws.ToString(entry.CloudHsmClusterId)}, []string{"RestoreKeys", "ConnectCustomKeyStore"})
		}
		lacksMaterial := slices.ContainsFunc(k.Uses, func(e diagnosis.Event) bool { return e.LacksMaterial })
		if lacksMaterial {
			k.Returns = s.readKeyChanges(ctx, k.ARN, diagnosis.MaterialReturns)
		}
		if lacksMaterial || k.Metadata.KeyState == kmstypes.KeyStatePendingImport {
			k.Files = s.readBackupFiles(ctx, k.ARN)
		}
		s.readRecovery(ctx, k)
		s.readRights(ctx, k)
		k.Lock = s.readLock(ctx, k.ARN)
	}
	return s.suspects
}

// readRecovery reads whether a key that denies a client, or the doctor, is being recovered.
func (s *search) readRecovery(ctx context.Context, k *diagnosis.FailingKey) {
	denies := slices.ContainsFunc(k.Uses, func(e diagnosis.Event) bool { return e.Denied() })
	if s.AWS.BaseEndpoint == nil || !denies && k.Metadata.KeyState != "" {
		return
	}

	changes := s.readKeyChanges(ctx, k.ARN, slices.Concat(policyChanges, diagnosis.ReturnChanges)).Value
	k.AwaitsPolicy = awaitsPolicy(changes)
	if denies {
		k.Return = s.readReturn(ctx, k.ARN, changes)
	}
}

// suspicion ranks keys, so that strangers and occasional mistakes cannot crowd out an outage. It is the largest share of failures among the
// calls of a client that has also succeeded.
func (s *search) suspicion(k *diagnosis.FailingKey) (share float64) {
	if slices.Contains(s.withdrawn, k.ARN) && k.Counts != nil {
		return 1
	}
	for _, n := range k.Counts {
		if n.Suspect(s.now) && k.Worked(n.PrincipalArn, n.Operation) {
			share = max(share, float64(n.Refused)/float64(n.Refused+n.Count))
		}
	}
	return share
}

// describe reads the key's metadata and alias. Without them, the report has what the events say.
func (s *search) describe(ctx context.Context, k *diagnosis.FailingKey) {
	k.Read = time.Now()
	out, err := s.kms.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: &k.ARN})
	_, k.Gone = errors.AsType[*kmstypes.NotFoundException](err)
	if err != nil {
		return
	}
	k.Metadata, k.Name = *out.KeyMetadata, aws.ToString(out.KeyMetadata.KeyId)
	if named, err := s.kms.ListAliases(ctx, &kms.ListAliasesInput{KeyId: &k.ARN, Limit: aws.Int32(1)}); err == nil && len(named.Aliases) > 0 {
		k.Alias = aws.ToString(named.Aliases[0].AliasName)
		k.Name = arn.KeyWithAlias(k.Name, k.Alias)
	}
}

// readUses reads the newest calls with a key, up to the last one that may have failed. Further lookups search for hidden callers,
// and for a refused caller's last success.
func (s *search) readUses(ctx context.Context, k *diagnosis.FailingKey) error {
	var all []record
	defer func() { k.Uses = usesOf(k.ARN, slices.Concat(all, s.sample)) }()
	if k.ARN == "" {
		return nil
	}
	byKey := lookupOf(types.LookupAttributeKeyResourceName, k.ARN)
	for _, n := range k.Counts {
		if n.LastTime.After(aws.ToTime(byKey.EndTime)) {
			byKey.EndTime = &n.LastTime // later events are reads, such as the doctor's own
		}
	}
	for n, in := 0, byKey; in != nil && n <= furtherLookups; n++ {
		found, token, err := s.lookUpPage(ctx, in)
		if err != nil {
			return err
		}
		all = append(all, found...)
		k.Uses = usesOf(k.ARN, all)
		if in == byKey {
			byKey.NextToken, k.Whole = token, token == nil
		}
		hidden := k.Hidden(s.now)
		switch {
		case k.Whole:
			in = nil
		case len(hidden) > 0:
			in = lookupOf(types.LookupAttributeKeyResourceName, k.ARN)
			if who := hidden[n%len(hidden)].PrincipalArn; strings.Contains(who, ":user/") {
				in = lookupOf(types.LookupAttributeKeyUsername, path.Base(who))
			}
			in.EndTime = &hidden[n%len(hidden)].LastTime
		case s.unprovenRefusal(k) != nil:
			in = byKey
		default:
			in = nil
		}
	}
	if e := s.unprovenRefusal(k); e != nil && !k.Whole && e.By != "" { // on a busy key, the caller's own events reach further back
		found, err := s.lookUp(ctx, types.LookupAttributeKeyUsername, path.Base(e.By))
		all = append(all, found...)
		return err
	}
	return nil
}

// unprovenRefusal returns a recent refusal for which the last success is missing from k.Uses, or nil.
func (s *search) unprovenRefusal(k *diagnosis.FailingKey) *diagnosis.Event {
	for _, e := range k.Uses {
		if e.Denied() && e.FailedLately(s.now) && k.Worked(e.Principal, e.Name) && lastSuccess(k, e) == nil {
			return &e
		}
	}
	return nil
}

func lookupOf(key types.LookupAttributeKey, value string) *cloudtrail.LookupEventsInput {
	return &cloudtrail.LookupEventsInput{LookupAttributes: []types.LookupAttribute{{AttributeKey: key, AttributeValue: &value}}}
}

// usesOf returns each cryptographic call with a key once, newest first. Calls with the same time keep their order.
func usesOf(key string, all []record) (uses []diagnosis.Event) {
	seen := make(map[string]bool)
	for _, r := range all {
		if isUse(&r.Event) && (r.Key == key || r.second == key && key != "") && !seen[r.id] {
			r.LacksMaterial = r.LacksMaterial && r.Key == key // and not the destination of a ReEncrypt
			seen[r.id], uses = true, append(uses, r.exact())
		}
	}
	slices.SortStableFunc(uses, func(a, b diagnosis.Event) int { return b.Time.Compare(a.Time) })
	return uses
}

// lastSuccess returns the newest successful call with the principal and operation of another, or nil.
func lastSuccess(k *diagnosis.FailingKey, like diagnosis.Event) *diagnosis.Event {
	at := slices.IndexFunc(k.Uses, func(e diagnosis.Event) bool {
		return e.ErrorCode == "" && e.Principal == like.Principal && e.Name == like.Name
	})
	if at < 0 {
		return nil
	}
	return &k.Uses[at]
}

// permissionChanges are the changes that can give or take a permission.
var permissionChanges = append([]string{"PutKeyPolicy", "ResetKeyPolicy", "CreateGrant", "RevokeGrant", "RetireGrant", "UpdateAlias", "DeleteAlias"}, iamChanges...)

// readRights examines the permissions of the callers who have used the key, and have been refused since.
// After a restore, any caller may have used it.
func (s *search) readRights(ctx context.Context, k *diagnosis.FailingKey) {
	for _, e := range k.Uses {
		mayHaveWorked := e.Denied() && (k.Restored || k.Return != nil || k.Worked(e.Principal, e.Name))
		if !mayHaveWorked || !e.FailedLately(s.now) || len(k.Rights) == refusedCallers ||
			slices.ContainsFunc(k.Rights, func(r diagnosis.Rights) bool { return r.Principal == e.Principal && r.Operation == e.Name }) {
			continue
		}
		k.Rights = append(k.Rights, diagnosis.Rights{
			Principal: e.Principal, Operation: e.Name, Changes: s.readKeyChanges(ctx, k.ARN, permissionChanges, e.Principal),
			Now: s.decide(ctx, k.ARN, *cmp.Or(lastSuccess(k, e), &e)),
		})
	}
}

// decide asks keyward whether it would allow a call again. ReEncrypt has two actions and keys, which its event does not keep apart.
func (s *search) decide(ctx context.Context, key string, call diagnosis.Event) diagnosis.Fact[diagnosis.Decision] {
	if call.Name == "ReEncrypt" {
		return diagnosis.Fact[diagnosis.Decision]{}
	}
	var request struct{ EncryptionContext map[string]string }
	_ = json.Unmarshal([]byte(call.Request), &request) // a refused call has none
	in := struct {
		PrincipalArn, ActionName, KeyId string
		EncryptionContext               map[string]string
		Context                         map[string][]string
	}{call.Principal, "kms:" + call.Name, key, request.EncryptionContext, nil}
	if net.ParseIP(call.Address) != nil {
		in.Context = map[string][]string{"aws:SourceIp": {call.Address}}
	}
	return callKeyward[diagnosis.Decision](ctx, s.gatherer, "ExplainPermission", &in)
}
