package gather

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"
	"golang.org/x/sync/errgroup"

	"keyward/internal/base/arn"
	"keyward/internal/diagnosis"
)

// readDeleted finds out which of the KMS keys are deleted that the HSMs or failed deletions name. It must run after the HSMs were read,
// because KMS may have created keys meanwhile.
func (g *gatherer) readDeleted(ctx context.Context, scope arn.Scope, s *diagnosis.Store) {
	named := slices.Clone(s.Material.Value)
	for _, e := range s.Events.Value {
		if e.Orphaned {
			named = append(named, e.Key)
		}
	}
	if !g.keys.Known() { // the report says so already
		return
	}
	exists := make(map[string]bool)
	for _, k := range g.keys.Value {
		exists[aws.ToString(k.Arn)] = true
	}
	named = slices.DeleteFunc(named, func(name string) bool { return exists[name] })
	if len(named) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	deleted, unknown := g.deleted(ctx, scope, named)
	s.Deleted = diagnosis.Fact[[]string]{Value: deleted, Source: "kms:DescribeKey", At: time.Now()}
	if unknown != nil {
		s.Unseen = append(s.Unseen, diagnosis.Unknown{
			Link: diagnosis.LinkKeys, Optional: true, Why: "whether other keys in the HSMs belong to deleted KMS keys: " + unknown.Why, Remedy: unknown.Remedy,
			Code: unknown.UnknownCode(),
		})
	}
}

// maxProofs is the maximum number of KMS keys for which deleted calls DescribeKey. Every user of the HSMs can create any number of keys that
// have labels like KMS's backing keys.
const maxProofs = 100

// keyID matches the IDs of KMS keys. To other names, DescribeKey also answers NotFoundException.
var keyID = regexp.MustCompile(`^(mrk-[0-9a-f]{32}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})$`)

// deleted returns each given ARN whose KMS key is deleted: ListKeys does not return it, DescribeKey answers NotFoundException, and
// the trail has the event of its deletion. Without the event, the key may be newer than KMS's database, which was replaced by an older copy. A
// refusal proves nothing. unknown is the most important reason if some could not be examined.
func (g *gatherer) deleted(ctx context.Context, scope arn.Scope, named []string) (deleted []string, unknown *diagnosis.Missing) {
	if scope.Account == "" {
		return nil, &diagnosis.Missing{Why: "the caller's account is unknown"}
	}
	listed, err := listKeys(ctx, g.kms)
	if err != nil {
		return nil, missing("kms:ListKeys", err)
	}
	exists := make(map[string]bool)
	for _, key := range listed {
		exists[key] = true
	}
	named = slices.Compact(slices.Sorted(slices.Values(named)))
	named = slices.DeleteFunc(named, func(name string) bool {
		key, _ := arn.Parse(name) // of any partition; after an error it is empty
		id, isKey := strings.CutPrefix(key.Resource, "key/")
		return key.Service != "kms" || key.Scope() != scope || !isKey || !keyID.MatchString(id) || exists[name]
	})
	if len(named) > maxProofs {
		unknown = &diagnosis.Missing{Why: fmt.Sprintf("only %d are examined at a time", maxProofs), Remedy: "fix the reported problems, and run the doctor again"}
		named = named[:maxProofs]
	}
	var mu sync.Mutex
	var reads errgroup.Group
	reads.SetLimit(parallel)
	for _, name := range named {
		reads.Go(func() error {
			_, err := g.kms.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: aws.String(name)})
			mu.Lock()
			defer mu.Unlock()
			if _, ok := errors.AsType[*kmstypes.NotFoundException](err); ok {
				deleted = append(deleted, name)
			} else if err != nil {
				unknown = missing("kms:DescribeKey", err)
			}
			return nil
		})
	}
	_ = reads.Wait() // errors are in unknown
	if len(deleted) == 0 {
		return nil, unknown
	}
	recorded, err := deletions(ctx, g.trail, deleted)
	if err != nil {
		return nil, missing("cloudtrail:LookupEvents", err)
	}
	if n := len(deleted) - len(recorded); n > 0 && unknown == nil {
		unknown = &diagnosis.Missing{Why: fmt.Sprintf("%d of them are unknown to KMS, but the audit log shows no "+
			"deletion. It may be older than the audit log. If the database was restored from an older copy, these keys may still be needed", n)}
	}
	return recorded, unknown
}

// maxDeletions is the maximum number of pages, of 50 events each, in which deletions looks for a key. CloudTrail allows two a second.
const maxDeletions = 20

// deletions returns the given key ARNs that have a DeleteKey event, sorted.
func deletions(ctx context.Context, trail *cloudtrail.Client, keys []string) (recorded []string, err error) {
	pages := cloudtrail.NewLookupEventsPaginator(trail, lookupOf(types.LookupAttributeKeyEventName, "DeleteKey"))
	for n := 0; n < maxDeletions && pages.HasMorePages() && len(recorded) < len(keys); n++ {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}
		for _, event := range page.Events {
			if r := parseEvent(event); r.ErrorCode == "" && slices.Contains(keys, r.Key) && !slices.Contains(recorded, r.Key) {
				recorded = append(recorded, r.Key)
			}
		}
	}
	slices.Sort(recorded)
	return recorded, nil
}
