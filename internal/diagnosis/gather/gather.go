// Package gather reads the facts for package diagnosis. It only calls operations of AWS that read, so it works with keyward and
// with AWS. What only HSMs know comes from an implementation of HSMs.
//
// Reads run at the same time, each with a time limit. A read that fails makes its fact unknown, with the reason.
package gather

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/arn"
	"keyward/internal/diagnosis"
	"keyward/internal/services/network/ec2client"
)

// Config says where facts come from.
type Config struct {
	AWS aws.Config // endpoint, Region and credentials
	// HSMs may be nil with keyward, whose API then lists the users of the HSMs.
	HSMs HSMs
	// Operator is set if AWS signs with a session that an operator has opened in another account. It has
	// the operator's own credentials, for the operations that need installation-wide permissions.
	Operator aws.CredentialsProvider
	// NoKeyTest says why the session cannot test the key of a diagnosis. It is nil if it can try.
	NoKeyTest *diagnosis.Missing
	// InStores returns the account's KMS keys that are in custom key stores, and how many others the caller may not describe. If it is nil,
	// they are read from the endpoint.
	InStores func(context.Context) (found []kmstypes.KeyMetadata, hidden int, err error)
	// Tool and Environment: see diagnosis.Facts.
	Tool, Environment string
	// AdminPassword returns the file with the password of the administrator whom keyward created in the clusters with a trust anchor, or "".
	AdminPassword func(trustAnchor string) string
	// Now is the time of the services, if it is known. The clock of an installation for rehearsals can be ahead.
	Now time.Time

	overloaded bool // set by Facts
}

// HSMs answers what only the HSMs of a cluster know. Errors become the reasons why facts are unknown; a *diagnosis.Missing is one already.
type HSMs interface {
	// Users lists the users. It needs no login.
	Users(ctx context.Context, c *hsmtypes.Cluster) ([]diagnosis.User, error)
	// Rules returns the quorum values and the trust anchors. It needs no login.
	Rules(ctx context.Context, c *hsmtypes.Cluster) (diagnosis.Rules, error)
	// Labels lists the labels of all keys, which only an administrator can do. Without a login it returns ErrNoLogin.
	Labels(ctx context.Context, c *hsmtypes.Cluster) ([]string, error)
}

// ErrNoLogin is returned by HSMs.Labels without a login.
var ErrNoLogin error = &diagnosis.Missing{Why: "listing the keys in the HSMs requires an HSM admin login", Remedy: LoginRemedy, NoLogin: true}

// Untrusted is the error of HSMs if CloudHSM CLI lacks the CA certificate of the cluster.
type Untrusted string

func (u Untrusted) Error() string { return string(u) }

// Uncertified is the error of HSMs if CloudHSM CLI lacks a client certificate that the HSMs accept.
type Uncertified string

func (u Uncertified) Error() string { return string(u) }

// LoginRemedy is what lets a diagnosis compare KMS keys with the keys in the HSMs.
const LoginRemedy = diagnosis.ExportLogin + "admin:PASSWORD"

// Limits of reads.
const (
	readTime = 15 * time.Second // for one fact
	parallel = 16               // requests at a time
	maxKeys  = 10_000           // KMS keys of the account that are examined
)

// gatherer reads the facts of one diagnosis.
type gatherer struct {
	Config
	kms   *kms.Client
	hsm   *cloudhsmv2.Client
	trail *cloudtrail.Client
	ec2   *ec2client.Client
	now   time.Time     // of the services
	skew  time.Duration // by how much the header Date of KMS is ahead of this machine

	clusters diagnosis.Fact[[]hsmtypes.Cluster]
	backups  diagnosis.Fact[[]hsmtypes.Backup]
	keys     diagnosis.Fact[[]kmstypes.KeyMetadata]
	hidden   int // KMS keys that the caller may not describe, or that are too many
	events   diagnosis.Fact[[]record]
	// withdrawn has the ARNs of the keys that are out of use, if each key had to be described.
	withdrawn []string
	pages     sync.Map // from lookup to []record, so that none is repeated
	skipped   skipList
}

func newGatherer(c Config) *gatherer {
	return &gatherer{
		Config: c, kms: kms.NewFromConfig(c.AWS), hsm: cloudhsmv2.NewFromConfig(c.AWS), trail: NewTrail(c.AWS), ec2: ec2client.New(c.AWS),
	}
}

// Subject is what a diagnosis is about. Without any, it is about all key stores of the account in the Region.
type Subject struct {
	Store string // an ID or a name
	Key   string // an ID, an ARN or an alias of a key
}

// readFacts implements Facts, once the clients are configured for the load of the server.
func readFacts(ctx context.Context, c Config, about Subject) (diagnosis.Facts, error) {
	g := newGatherer(c)
	f := diagnosis.Facts{Tool: c.Tool, Environment: c.Environment, Scope: arn.Scope{Region: c.AWS.Region}, OnAWS: c.AWS.BaseEndpoint == nil}
	var key *diagnosis.Key
	if about.Key != "" {
		var err error
		if key, err = g.key(ctx, about.Key); err != nil {
			if g.readLockedSubject(ctx, &f, about.Key, err) {
				return f, nil
			}
			err = g.explainMissingKey(ctx, &f, about.Key, err)
			return f, err
		}
		about.Store = aws.ToString(key.Metadata.CustomKeyStoreId)
	}
	if key != nil && about.Store == "" {
		f.Now, f.OrdinaryKey = g.readClock(ctx), key
		g.now = f.Now
		f.Scope.Account = g.account(ctx)
		g.readCalls(ctx, &f, "", key)
		return f, nil
	}
	stores, err := g.checkedStores(ctx, &f, about.Store)
	if err != nil {
		return f, err
	}
	var reads sync.WaitGroup
	reads.Go(func() { f.Scope.Account = g.account(ctx) })
	reads.Go(func() { g.readClusters(ctx) })
	reads.Go(func() { f.Quotas = g.readQuotas(ctx) })
	reads.Go(func() { g.readKeys(ctx) })
	reads.Go(func() { g.readEvents(ctx, stores) })
	reads.Wait()
	g.distrustClusters(f.Records)
	g.now = g.readClock(ctx)
	f.Now, f.Usage = g.now, usage(g.clusters.Value)
	f.Stores = make([]diagnosis.Store, len(stores))
	for n, entry := range stores {
		reads.Go(func() {
			f.Stores[n] = g.store(ctx, entry)
			g.readDeleted(ctx, f.Scope, &f.Stores[n])
			f.Stores[n].Key = key
		})
	}
	if about.Store == "" {
		g.readStandalone(ctx, &f, stores)
	}
	reads.Wait()
	if about.Store != "" && len(stores) > 0 {
		about.Store = aws.ToString(stores[0].CustomKeyStoreId)
	}
	g.readStoreChanges(ctx, &f)
	g.readCalls(ctx, &f, about.Store, key)
	f.Skipped = g.skipped.sorted()
	return f, nil
}

// stores lists the key stores.
func (g *gatherer) stores(ctx context.Context, store string) ([]kmstypes.CustomKeyStoresListEntry, error) {
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	in := &kms.DescribeCustomKeyStoresInput{}
	if strings.HasPrefix(store, "cks-") {
		in.CustomKeyStoreId = &store
	} else if store != "" {
		in.CustomKeyStoreName = &store
	}
	var all []kmstypes.CustomKeyStoresListEntry
	for pages := kms.NewDescribeCustomKeyStoresPaginator(g.kms, in); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, fmt.Errorf("listing the custom key stores: %w", err)
		}
		all = append(all, page.CustomKeyStores...)
		g.skew, _ = middleware.GetAttemptSkew(page.ResultMetadata)
	}
	return all, nil
}

// account returns the caller's account, or "".
func (g *gatherer) account(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	out, err := sts.NewFromConfig(g.AWS).GetCallerIdentity(ctx, &sts.GetCallerIdentityInput{})
	if err != nil {
		return ""
	}
	return aws.ToString(out.Account)
}

// read reads a value and notes its source, or the reason why it is unknown.
func read[T any](ctx context.Context, source string, f func(context.Context) (T, error)) diagnosis.Fact[T] {
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	value, err := f(ctx)
	if err != nil {
		return diagnosis.Fact[T]{Missing: missing(source, err)}
	}
	return diagnosis.Fact[T]{Value: value, Source: source, At: time.Now()}
}

// readKeyward is read for an operation that only keyward has. With AWS, the fact is not read.
func readKeyward[T any](ctx context.Context, g *gatherer, operation string, f func(context.Context) (T, error)) diagnosis.Fact[T] {
	if g.AWS.BaseEndpoint == nil {
		return diagnosis.Fact[T]{}
	}
	return read(ctx, "keyward:"+operation, f)
}

// callKeyward is readKeyward for a fact that is the output of one call.
func callKeyward[T any](ctx context.Context, g *gatherer, operation string, in any) diagnosis.Fact[T] {
	return readKeyward(ctx, g, operation, func(ctx context.Context) (out T, err error) {
		err = operatorclient.New(g.AWS).Call(ctx, operation, in, &out)
		return out, err
	})
}

// asOperator returns a gatherer for callKeyward and KMS that signs with Config.Operator, if that is set.
func (g *gatherer) asOperator() *gatherer {
	if g.Operator == nil {
		return g
	}

	operator := &gatherer{Config: g.Config}
	operator.AWS.Credentials = g.Operator
	operator.kms = kms.NewFromConfig(operator.AWS)
	return operator
}

// missing explains why a read failed.
func missing(source string, err error) *diagnosis.Missing {
	if explained, ok := errors.AsType[*diagnosis.Missing](err); ok {
		return explained
	}
	refused, ok := errors.AsType[smithy.APIError](err)
	switch {
	case ok && Throttled(err):
		why := fmt.Sprintf("%s: %s: the call was throttled because the request rate is too high", source, refused.ErrorCode())
		return &diagnosis.Missing{Why: why, Remedy: ThrottledRemedy, Throttled: true}
	case errors.Is(err, context.DeadlineExceeded):
		return &diagnosis.Missing{Why: fmt.Sprintf("%s did not respond within %v", source, readTime)}
	case ok && isDenied(refused.ErrorCode()):
		return &diagnosis.Missing{Why: fmt.Sprintf("no permission for %s", source), Remedy: "allow " + source + " in your IAM policy", Denied: true}
	case ok:
		return &diagnosis.Missing{Why: fmt.Sprintf("%s: %s: %s", source, refused.ErrorCode(), refused.ErrorMessage()), Code: refused.ErrorCode()}
	default:
		return &diagnosis.Missing{Why: fmt.Sprintf("%s: %v", source, err), Untrusted: errors.As(err, new(Untrusted)), Uncertified: errors.As(err, new(Uncertified))}
	}
}

// Throttled reports whether a call failed because too many calls arrive.
func Throttled(err error) bool {
	return retry.IsErrorThrottles(retry.DefaultThrottles).IsErrorThrottle(err).Bool()
}

// ThrottledRemedy is the advice after a throttled call.
const ThrottledRemedy = "run the doctor again when the request rate is lower"

func isDenied(code string) bool {
	return slices.Contains([]string{"AccessDeniedException", "AccessDenied", "CloudHsmAccessDeniedException", "UnauthorizedOperation"}, code)
}
