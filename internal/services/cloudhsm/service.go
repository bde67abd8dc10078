package cloudhsm

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"

	"keyward/internal/api/operation"
)

// Quotas are the quotas of an account in a Region. Zero means AWS's default.
type Quotas struct {
	Clusters int // 4
	Hsms     int // 6

	// HsmRegions limits the Regions in which an account has HSMs. AWS has no such quota, because its
	// Regions share no hosts. Zero means defaultHsmRegions.
	HsmRegions int
}

// Quotas returns the quotas that apply.
func (s *Service) Quotas() Quotas { return s.quotas }

// maxHsmsPerCluster is the maximum number of HSMs in a cluster (CloudHSM User Guide, "AWS CloudHSM quotas").
const maxHsmsPerCluster = 28

// Timing holds the time limits of the keepers. Zero means the default.
type Timing struct {
	// Fence is how long an HSM may be unresponsive before it is fenced: 3 s.
	Fence time.Duration
	// Grace is the time after Fleet.Watching in which no HSM is fenced, because all may still be starting: 10 s.
	Grace time.Duration
	// Tick is the time between two looks at a cluster if nothing wakes its keeper: 250 ms.
	Tick time.Duration
	// CheckpointDelay is the time from a change of users or keys to a checkpoint, by the service's clock: 10 s.
	CheckpointDelay time.Duration
	// CheckpointInterval is the minimum time between two checkpoints unless an HSM was fenced, by the service's clock: 2 min.
	CheckpointInterval time.Duration
}

// Config configures a Service. Every field without a default must be set.
type Config struct {
	Store     Store
	Network   Network
	Fleet     Fleet
	Authority *Authority
	Quotas    Quotas
	Timing    Timing
	// PrincipalID returns the unique ID of the user, role or session with an ARN. ok is false if the principal does not exist.
	PrincipalID func(ctx context.Context, arn string) (id string, ok bool, err error)
	// Hsm1 allows new clusters of type hsm1.medium, which AWS no longer offers.
	Hsm1 bool
	// Now is the service's clock. It determines when work is due. The health of HSMs is judged by real time.
	Now func() time.Time
	// Horizon returns the time up to which backups may expire and be deleted. Nil means Now.
	Horizon func(context.Context) time.Time
	// WaitFrom returns the start of the days in which a deleted backup can be restored. Nil means the time of the call.
	WaitFrom func(context.Context) (time.Time, error)
	Log      *slog.Logger
}

// Service implements the CloudHSM v2 API.
type Service struct {
	store     Store
	network   Network
	fleet     Fleet
	authority *Authority
	quotas    Quotas
	timing    Timing
	hsm1      bool
	now       func() time.Time
	log       *slog.Logger
	backups   *backups
	archivist *archivist
	curating  chan struct{} // capacity 1; wakes the curator
	// plainBackups maps the IDs of backups to hsmstate.HasDefaultSettings, because manifests can be large.
	plainBackups sync.Map

	mu      sync.Mutex         // guards the fields below
	run     context.Context    // the context of Run; nil while Run is not active
	keepers map[string]*keeper // by cluster id
	group   sync.WaitGroup     // the keepers' goroutines
}

// New creates a service. Background work starts with Run.
func New(c Config) *Service {
	if c.Horizon == nil {
		c.Horizon = func(context.Context) time.Time { return c.Now() }
	}
	a := &archivist{horizon: c.Horizon, store: c.Store, network: c.Network, now: c.Now, log: c.Log, signal: make(chan struct{}, 1)}
	return &Service{
		store: c.Store, network: c.Network, fleet: c.Fleet, authority: c.Authority,
		quotas: Quotas{
			Clusters: cmp.Or(c.Quotas.Clusters, 4), Hsms: cmp.Or(c.Quotas.Hsms, 6),
			HsmRegions: cmp.Or(c.Quotas.HsmRegions, defaultHsmRegions),
		},
		timing: Timing{
			Fence: cmp.Or(c.Timing.Fence, 3*time.Second),
			Grace: cmp.Or(c.Timing.Grace, 10*time.Second),
			Tick:  cmp.Or(c.Timing.Tick, 250*time.Millisecond),

			CheckpointDelay:    cmp.Or(c.Timing.CheckpointDelay, 10*time.Second),
			CheckpointInterval: cmp.Or(c.Timing.CheckpointInterval, 2*time.Minute),
		},
		hsm1: c.Hsm1, now: c.Now, log: c.Log, keepers: make(map[string]*keeper), curating: make(chan struct{}, 1),
		archivist: a, backups: &backups{store: c.Store, authority: c.Authority, archivist: a, principalID: c.PrincipalID, waitFrom: c.WaitFrom},
	}
}

// API returns the operations.
func (s *Service) API() operation.Service {
	return operation.Service{
		SigningName: "cloudhsm",
		Target:      "BaldrApiService",
		EventSource: "cloudhsm.amazonaws.com",
		Rows: []operation.Row{
			onResource(s, operation.Write("CreateCluster", s.createCluster, "HsmType", "SubnetIds", "SourceBackupId", "Mode", "NetworkType", "BackupRetentionPolicy", "TagList"), func(in *cloudhsmv2.CreateClusterInput) *string { return in.SourceBackupId }),
			operation.Read("DescribeClusters", s.describeClusters, "Filters", "MaxResults"),
			onResource(s, operation.Write("CreateHsm", s.createHsm, "ClusterId", "AvailabilityZone", "IpAddress"), func(in *cloudhsmv2.CreateHsmInput) *string { return in.ClusterId }),
			onResource(s, operation.Write("InitializeCluster", s.initializeCluster, "ClusterId"), func(in *cloudhsmv2.InitializeClusterInput) *string { return in.ClusterId }),
			onResource(s, operation.Write("DeleteHsm", s.deleteHsm, "ClusterId", "HsmId", "EniId", "EniIp"), func(in *cloudhsmv2.DeleteHsmInput) *string { return in.ClusterId }),
			onResource(s, operation.Write("DeleteCluster", s.deleteCluster, "ClusterId"), func(in *cloudhsmv2.DeleteClusterInput) *string { return in.ClusterId }),
			onResource(s, operation.Write("ModifyCluster", s.modifyCluster, "ClusterId", "HsmType", "BackupRetentionPolicy"), func(in *cloudhsmv2.ModifyClusterInput) *string { return in.ClusterId }),
			operation.Read("DescribeBackups", s.backups.describeBackups, "Filters", "MaxResults", "Shared", "SortAscending"),
			onResource(s, operation.Write("DeleteBackup", s.backups.deleteBackup, "BackupId"), func(in *cloudhsmv2.DeleteBackupInput) *string { return in.BackupId }),
			onResource(s, operation.Write("RestoreBackup", s.backups.restoreBackup, "BackupId"), func(in *cloudhsmv2.RestoreBackupInput) *string { return in.BackupId }),
			onResource(s, operation.Write("ModifyBackupAttributes", s.backups.modifyBackupAttributes, "BackupId", "NeverExpires"), func(in *cloudhsmv2.ModifyBackupAttributesInput) *string { return in.BackupId }),
			onResource(s, operation.Write("CopyBackupToRegion", s.backups.copyBackupToRegion, "BackupId", "DestinationRegion", "TagList"), func(in *cloudhsmv2.CopyBackupToRegionInput) *string { return in.BackupId }),
			onResource(s, operation.Write("PutResourcePolicy", s.backups.putResourcePolicy, "ResourceArn", "Policy"), func(in *cloudhsmv2.PutResourcePolicyInput) *string { return in.ResourceArn }),
			onResource(s, operation.Read("GetResourcePolicy", s.backups.getResourcePolicy, "ResourceArn"), func(in *cloudhsmv2.GetResourcePolicyInput) *string { return in.ResourceArn }),
			onResource(s, operation.Write("DeleteResourcePolicy", s.backups.deleteResourcePolicy, "ResourceArn"), func(in *cloudhsmv2.DeleteResourcePolicyInput) *string { return in.ResourceArn }),
			onResource(s, operation.Write("TagResource", s.tagResource, "ResourceId", "TagList"), func(in *cloudhsmv2.TagResourceInput) *string { return in.ResourceId }),
			onResource(s, operation.Write("UntagResource", s.untagResource, "ResourceId", "TagKeyList"), func(in *cloudhsmv2.UntagResourceInput) *string { return in.ResourceId }),
			onResource(s, operation.Read("ListTags", s.listTags, "ResourceId", "MaxResults"), func(in *cloudhsmv2.ListTagsInput) *string { return in.ResourceId }),
		},
	}
}
