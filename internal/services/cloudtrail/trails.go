package cloudtrail

import (
	"context"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/api/operation"
	"keyward/internal/api/sigv4"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
)

// Each account has one trail in each Region. It records all calls, and cannot be changed or stopped.

func trailARN(scope arn.Scope) string {
	return arn.ARN{Partition: arn.Partition, Service: "cloudtrail", Region: scope.Region, Account: scope.Account, Resource: "trail/" + TrailName}.String()
}

// findTrail returns the scope of the caller's trail with a name, or with an ARN of any Region.
func findTrail(call *operation.Call, name *string) (arn.Scope, error) {
	if aws.ToString(name) == "" {
		return arn.Scope{}, fault.New("InvalidTrailNameException", "Trail name cannot be blank.")
	}
	if *name == TrailName {
		return call.Scope, nil
	}
	a, err := arn.Parse(*name)
	if err != nil || a.Account != call.Scope.Account || !sigv4.ValidRegion(a.Region) || *name != trailARN(a.Scope()) {
		return arn.Scope{}, fault.New("TrailNotFoundException", "Unknown trail: %s for the user: %s", *name, call.Scope.Account)
	}
	return a.Scope(), nil
}

// onTrail returns the row of an operation on the trail that the input names. The caller needs permission for the trail's ARN.
func onTrail[In, Out any](op, member string, name func(*In) *string, handle func(context.Context, arn.Scope) (*Out, error)) operation.Row {
	return operation.Read(op, func(ctx context.Context, call *operation.Call, in *In) (*Out, error) {
		scope, err := findTrail(call, name(in))
		if err != nil {
			return nil, err
		}
		return handle(ctx, scope)
	}, member).WithResources(func(_ context.Context, call *operation.Call, in any) ([]operation.Resource, error) {
		scope, err := findTrail(call, name(in.(*In)))
		if err != nil {
			scope = call.Scope // the handler reports the error to callers with permission
		}
		return []operation.Resource{{ARN: trailARN(scope)}}, nil
	})
}

func (s *Service) trailRows() []operation.Row {
	return []operation.Row{
		operation.Read("DescribeTrails", s.describeTrails, "TrailNameList", "IncludeShadowTrails"),
		operation.Read("ListTrails", s.listTrails),
		onTrail("GetTrail", "Name", func(in *cloudtrail.GetTrailInput) *string { return in.Name }, s.getTrail),
		onTrail("GetTrailStatus", "Name", func(in *cloudtrail.GetTrailStatusInput) *string { return in.Name }, s.getTrailStatus),
		onTrail("GetEventSelectors", "TrailName", func(in *cloudtrail.GetEventSelectorsInput) *string { return in.TrailName }, getEventSelectors),
	}
}

func (s *Service) renderTrail(scope arn.Scope) types.Trail {
	return types.Trail{
		Name: aws.String(TrailName), TrailARN: aws.String(trailARN(scope)), HomeRegion: &scope.Region, S3BucketName: &s.config.Bucket,
		LogFileValidationEnabled: aws.Bool(true), IncludeGlobalServiceEvents: aws.Bool(false), IsMultiRegionTrail: aws.Bool(false),
		IsOrganizationTrail: aws.Bool(false), HasCustomEventSelectors: aws.Bool(false), HasInsightSelectors: aws.Bool(false),
	}
}

// Members of DescribeTrails begin in lower case, which the SDK's types do not say.
type (
	describeTrailsInput struct {
		TrailNameList       []string `json:"trailNameList"`
		IncludeShadowTrails bool     `json:"includeShadowTrails"`
	}
	describeTrailsOutput map[string][]types.Trail
)

// describeTrails returns the named trails that exist, or the one of the caller's Region.
func (s *Service) describeTrails(_ context.Context, call *operation.Call, in *describeTrailsInput) (*describeTrailsOutput, error) {
	names := in.TrailNameList
	if len(names) == 0 {
		names = []string{TrailName}
	}
	trails, seen := []types.Trail{}, make(map[arn.Scope]bool)
	for _, name := range names {
		if scope, err := findTrail(call, &name); err == nil && !seen[scope] {
			trails, seen[scope] = append(trails, s.renderTrail(scope)), true
		}
	}
	return &describeTrailsOutput{"trailList": trails}, nil
}

// listTrails returns the trails of all the account's Regions, in one page.
func (s *Service) listTrails(ctx context.Context, call *operation.Call, _ *cloudtrail.ListTrailsInput) (*cloudtrail.ListTrailsOutput, error) {
	regions, err := s.config.Regions(ctx, call.Scope)
	out := &cloudtrail.ListTrailsOutput{}
	for _, region := range regions {
		name := trailARN(arn.Scope{Account: call.Scope.Account, Region: region})
		out.Trails = append(out.Trails, types.TrailInfo{Name: aws.String(TrailName), TrailARN: &name, HomeRegion: &region})
	}
	return out, err
}

func (s *Service) getTrail(_ context.Context, scope arn.Scope) (*cloudtrail.GetTrailOutput, error) {
	return &cloudtrail.GetTrailOutput{Trail: new(s.renderTrail(scope))}, nil
}

// getTrailStatus reads the times of deliveries from the database, so that all nodes return the same.
func (s *Service) getTrailStatus(ctx context.Context, scope arn.Scope) (*cloudtrail.GetTrailStatusOutput, error) {
	logging, err := s.isLogging(ctx)
	if err != nil {
		return nil, err
	}

	out := &cloudtrail.GetTrailStatusOutput{IsLogging: &logging}
	for kind, member := range map[Kind]**time.Time{Log: &out.LatestDeliveryTime, Digest: &out.LatestDigestDeliveryTime} {
		last, err := s.config.Store.LastDelivery(ctx, scope, kind)
		if err != nil {
			return nil, err
		}
		if !last.IsZero() {
			*member = &last
		}
	}
	return out, nil
}

// isLogging reports whether any process writes log files. Even an idle one delivers an hourly digest.
func (s *Service) isLogging(ctx context.Context) (bool, error) {
	if s.config.Dir != "" {
		return true, nil
	}

	extent, err := s.config.Store.Extent(ctx)
	return s.config.Now().Sub(extent.LastFile).Abs() < digestEvery+2*logEvery, err
}

func getEventSelectors(_ context.Context, scope arn.Scope) (*cloudtrail.GetEventSelectorsOutput, error) {
	return &cloudtrail.GetEventSelectorsOutput{TrailARN: aws.String(trailARN(scope)), EventSelectors: []types.EventSelector{{
		ReadWriteType: types.ReadWriteTypeAll, IncludeManagementEvents: aws.Bool(true),
		DataResources: []types.DataResource{}, ExcludeManagementEventSources: []string{},
	}}}, nil
}
