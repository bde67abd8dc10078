package operator

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/usertext"
	"keyward/internal/diagnosis"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/identity"
)

// ListEndingsInput is empty.
type ListEndingsInput struct{}

// ListEndingsOutput has the entries of diagnosis.EndingKinds that the caller may see, the next one first.
type ListEndingsOutput struct {
	Endings []Ending
	Problem *string // why the list is incomplete
}

// Ending is a diagnosis.Ending with the API's names.
type Ending struct {
	Kind, What, Node, Account, Region string
	End, WarnFrom                     time.Time
	KeyId, KeyAlias                   string
	LastUsed                          *time.Time
	RemainingSeconds                  int64
	State, Fails, Advice              string
}

// Limits of the list of endings.
const (
	maxEndingKeys = 1000
	rulesTimeout  = 2 * time.Second // for the HSMs of one cluster
	rulesInterval = time.Minute     // between two requests to HSMs for a scrape, because scrapes need no permission
)

// listEndings lists the endings of the caller's account and Region. As a power, it adds the others as remarks.
func (s *DoctorService) listEndings(ctx context.Context, c *operation.Call, _ *ListEndingsInput) (*ListEndingsOutput, error) {
	power := s.mayUse(c, operation.Resource{ARN: "*"})
	keys, more, keysErr := s.keyEndings(ctx, c)
	others, othersErr := s.endings(ctx, 0, func(cluster *cloudhsm.Cluster) bool {
		if cluster.Scope != c.Scope {
			return power
		}
		on := resourceOf(cluster)
		on.Action = "keyward:ListHsmUsers"
		return policy.Evaluate(new(c.RequestFor(on))).Allowed
	})
	facts, nodesErr := s.SelfChecks.Last(ctx)
	next, nextErr := s.nextKeyEndings(ctx)
	all := slices.Concat(keys, mostUrgent(next, s.Clock.Now()), others)
	for _, p := range facts.Processes {
		for _, e := range p.Endings {
			e.Node = p.Node
			if p.Node != s.SelfChecks.Own().Node { // this process has newer facts
				all = append(all, e)
			}
		}
	}
	out := &ListEndingsOutput{Endings: []Ending{}}
	for _, e := range all {
		e = e.At(time.Now(), s.Clock.Offset())
		own := e.Account == "" || arn.Scope{Account: e.Account, Region: cmp.Or(e.Region, c.Scope.Region)} == c.Scope
		visible := power
		if own {
			visible = len(s.decideActions(c, []string{diagnosis.EndingKinds[e.Kind].Needs}).Allowed) > 0
		} else if e.State == diagnosis.StateAtRisk {
			e.State = diagnosis.LabelRemark
		}
		repeated := slices.ContainsFunc(out.Endings, func(f Ending) bool {
			same := f.What == e.What || e.Account == anyAccount
			return same && f.Kind == e.Kind && f.End.Equal(e.End)
		})
		if visible && !repeated {
			out.Endings = append(out.Endings, Ending(e))
		}
	}
	slices.SortStableFunc(out.Endings, func(a, b Ending) int { return cmp.Compare(a.RemainingSeconds, b.RemainingSeconds) })
	if err := errors.Join(keysErr, nextErr, othersErr, nodesErr); err != nil {
		s.Log.Warn("listing what ends on a date failed in part", "error", err)
		out.Problem = new("Some expiration dates could not be read. See the server log for the cause.")
	} else if more {
		out.Problem = new("Only the 1,000 keys with the earliest expiration or deletion dates were checked.")
	}
	return out, nil
}

// AllEndings returns the endings of all accounts as this process sees them, for the metric. Of the keys, it has only each account's next of each kind.
func (s *DoctorService) AllEndings(ctx context.Context) ([]diagnosis.Ending, error) {
	keys, keysErr := s.nextKeyEndings(ctx)
	all, err := s.endings(ctx, rulesInterval, func(*cloudhsm.Cluster) bool { return true })
	all = append(all, keys...)
	for n, e := range all {
		all[n] = e.At(time.Now(), s.Clock.Offset())
	}
	return all, errors.Join(keysErr, err)
}

// anyAccount is the account of the entries that stand for the next key of the whole installation.
const anyAccount = "*"

// endings returns all that it can read, except for keys. It asks the HSMs of selected clusters, unless their answer is younger than maxAge.
func (s *DoctorService) endings(ctx context.Context, maxAge time.Duration, selected func(*cloudhsm.Cluster) bool) ([]diagnosis.Ending, error) {
	all := s.OwnEndings()
	roots, rootsErr := s.groups.Keys.Enclaves.Roots(ctx)
	for _, root := range roots {
		all = append(all, diagnosis.CertificateEnding("enclave-root", "The enclave root certificate "+root.Subject.String(), root)...)
	}
	clusters, err := s.groups.HSMs.Clusters.Conditions(ctx)
	for _, c := range clusters {
		if len(c.Hsms) > 0 {
			all = append(all, inScope(c.Cluster.Scope, clusterEndings(c.Cluster))...)
		}
		if len(c.Hsms) > 0 && selected(c.Cluster) {
			found, failed := s.ruleEndings(ctx, c.Cluster, maxAge)
			all, err = append(all, inScope(c.Cluster.Scope, found)...), errors.Join(err, failed)
		}
	}
	return all, errors.Join(rootsErr, err)
}

func inScope(scope arn.Scope, all []diagnosis.Ending) []diagnosis.Ending {
	for n := range all {
		all[n].Account, all[n].Region = scope.Account, scope.Region
	}
	return all
}

// recentUse is the longest waiting period plus 30 days. It counts back from the deletion date, so
// that the warning does not disappear as the deletion approaches.
const recentUse = 60 * 24 * time.Hour

// keyEndings returns the endings of the keys that the caller may describe, and reports whether there are more.
func (s *DoctorService) keyEndings(ctx context.Context, c *operation.Call) (all []diagnosis.Ending, more bool, err error) {
	found, err := s.Keys.Catalog.EndingKeys(ctx, c, nil, s.Clock.Now().AddDate(2, 0, 0), maxEndingKeys)
	account := s.targetOf(ctx, c.Scope.Account)
	for _, k := range found.Keys {
		name := diagnosis.KeyWithAlias(k.KeyID, k.Alias)
		deleting := k.State == types.KeyStatePendingDeletion || k.State == types.KeyStatePendingReplicaDeletion

		entries := materialEnding(name, k.Lifetimes, s.Clock.Now())
		if deleting {
			entries = deletionEnding(name, account.DeletionTime(k.At))
		}

		for _, e := range entries {
			e.KeyId = k.KeyID
			e.KeyAlias = k.Alias
			if deleting && k.LastUse.Time.After(k.At.Add(-recentUse)) {
				e.LastUsed = &k.LastUse.Time
			}
			all = append(all, e)
		}
	}
	return inScope(c.Scope, all), found.Next != nil, err
}

// targetOf treats an account whose record cannot be read as open, so that its deletions are announced.
func (s *DoctorService) targetOf(ctx context.Context, account string) *identity.Target {
	if target, err := s.groups.People.Identity.Target(ctx, account); err == nil {
		return target
	}
	return identity.NewTarget(account)
}

// deletionEnding passes no lifetime, so that the warning begins immediately.
func deletionEnding(key string, end time.Time) []diagnosis.Ending {
	if end.IsZero() {
		return nil
	}
	return []diagnosis.Ending{diagnosis.NewEnding("key-deletion", "The deletion waiting period for "+key, time.Time{}, end)}
}

func clusterEndings(c *cloudhsm.Cluster) []diagnosis.Ending {
	all := diagnosis.CertificateEnding("cluster-certificate", "The certificate of "+c.ID, c.Chain()...)
	for _, h := range c.Hsms {
		hardware, _ := x509.ParseCertificates(h.Hardware) // it is empty until the HSM exists
		all = append(all, diagnosis.CertificateEnding("hsm-certificate", "The hardware certificate of "+h.ID, hardware...)...)
	}
	return all
}

// askedRules is the last answer of a cluster's HSMs, and the time of the last request.
type askedRules struct {
	ListHsmUsersOutput
	at time.Time
}

// ruleEndings returns the endings of a cluster's quorums and mTLS. While its HSMs do not answer, their last answer counts.
func (s *DoctorService) ruleEndings(ctx context.Context, c *cloudhsm.Cluster, maxAge time.Duration) (all []diagnosis.Ending, _ error) {
	stored, _ := s.rules.Load(c.ID)
	rules, _ := stored.(askedRules)
	if time.Since(rules.at) >= maxAge && len(c.ActiveHsms()) > 0 && ctx.Err() == nil {
		limited, cancel := context.WithTimeout(ctx, rulesTimeout)
		defer cancel()
		if answer, err := s.groups.HSMs.usersOf(limited, c); err == nil { // other findings and alerts report a failure
			rules.ListHsmUsersOutput = *answer
		}
		rules.at = time.Now()
		s.rules.Store(c.ID, rules)
	}
	for _, a := range rules.TrustAnchors {
		anchor, _ := usertext.Certificates([]byte(a.Certificate)) // the HSMs have checked it
		all = append(all, diagnosis.CertificateEnding("mtls-anchor", "The mTLS trust anchor "+a.Reference+" of "+c.ID, anchor...)...)
	}
	if q := rules.QuorumValues; !rules.MtlsEnforced && max(q.User, q.Quorum, q.Cluster) < 2 {
		return all, nil
	}
	id, end, err := s.groups.HSMs.Clusters.WayBack(ctx, c)
	if !end.IsZero() {
		all = append(all, diagnosis.NewEnding("way-back", "The last backup of "+c.ID+
			" made before a quorum or mTLS was enabled, "+id+",", time.Time{}, end))
	}
	return all, err
}
