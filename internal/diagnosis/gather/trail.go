package gather

import (
	"cmp"
	"context"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
	"keyward/internal/diagnosis"
)

// tracedKeys is the number of keys without material whose events are read. CloudTrail allows only two lookups per second.
const tracedKeys = 3

// record is an event with the key store that it concerns.
type record struct {
	diagnosis.Event
	id, store string
	accessKey string // the caller's
	second    string // the ARN of the other key of a ReEncrypt
	keyIDHash string // see use.KeyIDHash
	keyToken  []byte // for TraceCiphertext
}

// exact returns the event with its time in milliseconds, if its ID has that. Events have only whole seconds otherwise.
func (r *record) exact() diagnosis.Event {
	e := r.Event
	if at, ok := audit.IDTime(r.id); ok && at.Truncate(time.Second).Equal(e.Time) {
		e.Time = at
	}
	return e
}

// NewTrail returns a client for lookups, of which CloudTrail allows two a second for all callers of an account together. It waits for its turn.
func NewTrail(c aws.Config) *cloudtrail.Client {
	return cloudtrail.NewFromConfig(c, func(o *cloudtrail.Options) {
		o.Retryer = timely{retry.AddWithMaxBackoffDelay(retry.AddWithMaxAttempts(o.Retryer, 20), time.Second)}
	})
}

// timely ends retries before the time limit, so that a throttled call ends with its own error and not with a timeout.
type timely struct{ aws.Retryer }

func (t timely) GetRetryToken(ctx context.Context, failure error) (func(error) error, error) {
	if end, ok := ctx.Deadline(); ok && time.Until(end) < 2*time.Second {
		return nil, failure
	}
	return t.Retryer.GetRetryToken(ctx, failure)
}

// readEvents reads the newest events that matter: connections, failed deletions of material, and failed uses of keys.
func (g *gatherer) readEvents(ctx context.Context, stores []kmstypes.CustomKeyStoresListEntry) {
	if len(stores) == 0 {
		return
	}
	g.events = read(ctx, "cloudtrail:LookupEvents", func(ctx context.Context) (all []record, err error) {
		names := []string{"ConnectCustomKeyStore", "DisconnectCustomKeyStore", "DeleteKey", "Decrypt"}
		if slices.ContainsFunc(stores, isDisconnected) {
			names = append(names, "UpdateCustomKeyStore") // which may be a part of a repair
		}
		if slices.ContainsFunc(stores, isExternal) {
			names = append(names, "Encrypt", "GenerateDataKey")
		}
		for _, name := range names {
			found, err := g.lookUp(ctx, types.LookupAttributeKeyEventName, name)
			if err != nil {
				return nil, err
			}
			all = append(all, found...)
		}
		if !g.Now.IsZero() {
			return all, nil
		}
		found, err := g.lookUp(ctx, types.LookupAttributeKeyEventSource, "kms.amazonaws.com")
		return append(all, found...), err
	})
	sortEvents(g.events.Value)
}

func isDisconnected(s kmstypes.CustomKeyStoresListEntry) bool {
	return s.ConnectionState == kmstypes.ConnectionStateTypeDisconnected
}

// sortEvents puts the newest event first. Several steps of a repair can fall within one second.
func sortEvents(all []record) {
	slices.SortStableFunc(all, func(a, b record) int { return b.exact().Time.Compare(a.exact().Time) })
}

// lookupPage is the number of events that a lookup returns at most.
const lookupPage = 50

// lookUp returns the newest events with an attribute.
func (g *gatherer) lookUp(ctx context.Context, key types.LookupAttributeKey, value string) ([]record, error) {
	lookup := string(key) + "=" + value
	if known, ok := g.pages.Load(lookup); ok {
		return known.([]record), nil
	}
	all, _, err := g.lookUpPage(ctx, lookupOf(key, value))
	if err == nil {
		g.pages.Store(lookup, all)
	}
	return all, err
}

func (g *gatherer) lookUpPage(ctx context.Context, in *cloudtrail.LookupEventsInput) (all []record, token *string, err error) {
	page, err := g.trail.LookupEvents(ctx, in)
	if err != nil {
		return nil, nil, err
	}
	for _, e := range page.Events {
		all = append(all, parseEvent(e))
	}
	return all, page.NextToken, nil
}

// storeEvents returns the events that concern a store, newest first.
func (g *gatherer) storeEvents(s *diagnosis.Store) diagnosis.Fact[[]diagnosis.Event] {
	f := diagnosis.Fact[[]diagnosis.Event]{Source: g.events.Source, At: g.events.At, Missing: g.events.Missing}
	for _, r := range g.events.Value {
		if r.store == aws.ToString(s.Entry.CustomKeyStoreId) {
			f.Value = append(f.Value, r.Event)
		}
	}
	return f
}

// traceKeys adds the events of keys that have no material, which show since when.
func (g *gatherer) traceKeys(ctx context.Context, s *diagnosis.Store) {
	if s.Entry.ConnectionState != kmstypes.ConnectionStateTypeConnected || !s.Events.Known() {
		return
	}
	traced := 0
	for _, k := range s.Keys.Value {
		if k.KeyState != kmstypes.KeyStateUnavailable || traced == tracedKeys {
			continue
		}
		traced++
		found, err := g.lookUp(ctx, types.LookupAttributeKeyResourceName, aws.ToString(k.Arn))
		if err != nil {
			return // the repair then begins with the newest backup
		}
		for _, r := range found {
			s.Events.Value = append(s.Events.Value, r.Event)
		}
	}
	slices.SortStableFunc(s.Events.Value, func(a, b diagnosis.Event) int { return b.Time.Compare(a.Time) })
}

// parseEvent reads the members of a CloudTrail record that matter here (CloudTrail User Guide, "CloudTrail record contents").
func parseEvent(e types.Event) record {
	var body struct {
		UserIdentity struct {
			Type, UserName                         string
			ARN, AccountID, AccessKeyID, InvokedBy string
			SessionContext                         struct{ SessionIssuer struct{ ARN string } }
		}
		ErrorCode         string
		ErrorMessage      string
		SourceIPAddress   string
		RequestParameters json.RawMessage
		AdditionalData    struct {
			CustomKeyStoreID          string
			ClusterID                 string
			BackingKeysDeletionStatus string
			CiphertextKeyID           string
			CiphertextKeyIDHash       string
			CiphertextKeyToken        []byte
			MissingKeyMaterialID      string
			PreviousKeyID             string
		} `json:"additionalEventData"`
		Resources []struct{ ARN string }
	}
	r := record{id: aws.ToString(e.EventId), Event: diagnosis.Event{Name: aws.ToString(e.EventName), Time: aws.ToTime(e.EventTime)}}
	if json.Unmarshal([]byte(aws.ToString(e.CloudTrailEvent)), &body) != nil {
		return r // without details, the event concerns no store
	}
	who := body.UserIdentity
	r.Principal = cmp.Or(who.SessionContext.SessionIssuer.ARN, who.ARN, who.InvokedBy)
	if caller, err := arn.Parse(who.ARN); err == nil {
		r.By = caller.Resource
	} else if who.Type == "WebIdentityUser" {
		r.Principal = who.UserName // the token's subject
	} else if r.Principal == "" && who.AccountID != "" {
		key, _ := arn.Parse(keyInMessage.FindString(*e.CloudTrailEvent)) // without a key, it is empty
		r.By, r.Principal = "a caller in the account "+who.AccountID, "arn:"+cmp.Or(key.Partition, arn.Partition)+":iam::"+who.AccountID+":root"
	}
	var request struct{ CustomKeyStoreID string }
	r.Request, r.Address = string(body.RequestParameters), body.SourceIPAddress
	_ = json.Unmarshal(body.RequestParameters, &request) // there may be none
	r.ErrorCode, r.ErrorMessage, r.Cluster = body.ErrorCode, body.ErrorMessage, body.AdditionalData.ClusterID
	r.store = cmp.Or(request.CustomKeyStoreID, body.AdditionalData.CustomKeyStoreID)
	r.Orphaned = r.Name == "DeleteKey" && strings.Contains(body.AdditionalData.BackingKeysDeletionStatus, "FAILURE")
	for _, resource := range body.Resources {
		if r.Key == "" && strings.Contains(resource.ARN, ":key/") {
			r.Key = resource.ARN
		} else if r.Name == "ReEncrypt" {
			r.second = resource.ARN
		}
	}
	r.accessKey, r.FormerKey = who.AccessKeyID, body.AdditionalData.PreviousKeyID
	r.keyIDHash = body.AdditionalData.CiphertextKeyIDHash
	r.keyToken = body.AdditionalData.CiphertextKeyToken
	r.CiphertextKey = body.AdditionalData.CiphertextKeyID
	r.LacksMaterial = body.AdditionalData.MissingKeyMaterialID != ""
	if r.Name == "DeleteAlias" {
		r.FormerKey = r.Key
	}
	if r.Key == "" && r.Denied() { // AWS names the key only in the message
		r.Key = keyInMessage.FindString(r.ErrorMessage)
	}
	return r
}

var keyInMessage = regexp.MustCompile(`arn:[a-z-]+:kms:[a-z0-9-]+:[0-9]{12}:key/[a-z0-9-]+`)
