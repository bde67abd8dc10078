package operator

import (
	"context"
	"errors"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/smithy-go"

	"keyward/internal/api/operation"
	"keyward/internal/api/operatorclient"
	"keyward/internal/base/fault"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/gather"
)

// configWithin is for clients that read with the caller's permissions.
func (s *DoctorService) configWithin(c *operation.Call) aws.Config {
	return aws.Config{
		Region: c.Scope.Region, HTTPClient: s.Within(c),
		BaseEndpoint: aws.String("http://localhost"),                              // never dialled
		Credentials:  credentials.NewStaticCredentialsProvider("within", "-", ""), // the clients need any
	}
}

// diagnose examines key stores like `keyward doctor`. Each read needs the caller's permission.
func (s *DoctorService) diagnose(ctx context.Context, c *operation.Call, store string) (*diagnosis.Report, error) {
	config := gather.Config{
		AWS: s.configWithin(c),
		InStores: func(ctx context.Context) ([]kmstypes.KeyMetadata, int, error) {
			return s.Keys.Catalog.InStores(ctx, c)
		},
		HSMs: &visitor{&s.groups.HSMs, c}, Tool: diagnosis.DefaultTool, Now: s.Clock.Now(),
	}
	if files := s.Files; files.Environment != nil && s.inFirstAccount(c) {
		config.Environment, config.Tool, config.AdminPassword = files.Environment(c.Scope.Region), files.Tool, files.AdminPassword
	}
	facts, err := gather.Facts(ctx, config, gather.Subject{Store: store})
	if refused, ok := errors.AsType[smithy.APIError](err); ok {
		return nil, fault.New(refused.ErrorCode(), "%s", refused.ErrorMessage())
	}
	if err != nil {
		return nil, err
	}
	return new(diagnosis.Diagnose(facts)), nil
}

// DiagnoseScopeInput is empty: the operation covers the caller's account and Region.
type DiagnoseScopeInput struct{}

// DiagnoseScopeOutput is the verdict of `keyward doctor --all` on one account and Region.
type DiagnoseScopeOutput struct {
	Status   string   // as in diagnosis.Report
	Problems []string // the reasons for Status
}

func (s *DoctorService) diagnoseScope(
	ctx context.Context, c *operation.Call, _ *DiagnoseScopeInput,
) (*DiagnoseScopeOutput, error) {
	report, err := s.diagnose(ctx, c, "")
	if err != nil {
		return nil, err
	}

	var listed ListEndingsOutput
	err = operatorclient.New(s.configWithin(c)).Call(ctx, "ListEndings", &ListEndingsInput{}, &listed)
	if err != nil {
		listed.Problem = new(err.Error())
	}

	var own []diagnosis.Ending
	for _, e := range listed.Endings {
		if ending := diagnosis.Ending(e); ending.BelongsTo(c.Scope) {
			own = append(own, ending)
		}
	}
	report.Installation = report.EndingChecks(own, false)
	if listed.Problem != nil {
		check := diagnosis.Check{Name: diagnosis.CheckEnding, State: diagnosis.StateUnknown, Text: *listed.Problem}
		report.Installation = append(report.Installation, check)
	}

	status := report.OverallStatus()
	return &DiagnoseScopeOutput{Status: status, Problems: report.Reasons(status)}, nil
}

// diagnoseKeyStore adds the installation's warnings to a diagnosis.
func (s *DoctorService) diagnoseKeyStore(ctx context.Context, c *operation.Call, in *DiagnoseKeyStoreInput) (*diagnosis.Report, error) {
	report, err := s.diagnose(ctx, c, aws.ToString(in.CustomKeyStoreId))
	if err != nil {
		return nil, err
	}
	checks, err := s.lastChecks(ctx, c)
	if err != nil {
		return nil, err
	}

	for _, check := range checks {
		if check.Ending != nil {
			report.ReportedEndings = append(report.ReportedEndings, check.Ending.Ref())
		}
	}

	warnings, err := s.warnings(ctx, c, checkWarnings(checks))
	report.Warnings = slices.Concat(report.Warnings, checkWarnings(report.Clusters), warnings)
	return report, err
}

// visitor reads facts from HSMs. It implements gather.HSMs.
type visitor struct {
	service *HSMService
	call    *operation.Call
}

// list asks the HSMs of a cluster for their users and rules.
func (v *visitor) list(ctx context.Context, c *types.Cluster) (*ListHsmUsersOutput, error) {
	cluster, err := v.service.Clusters.Cluster(ctx, v.call.Scope, aws.ToString(c.ClusterId))
	if err != nil {
		return nil, err
	}
	return v.service.usersOf(ctx, cluster)
}

// Users implements gather.HSMs.
func (v *visitor) Users(ctx context.Context, c *types.Cluster) (all []diagnosis.User, err error) {
	out, err := v.list(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, u := range out.Users {
		all = append(all, diagnosis.User{Name: *u.Username, Role: *u.Role, Locked: *u.Locked, MFA: u.Mfa, Approves: u.Approves, Coverage: "full"})
	}
	return all, nil
}

// Rules implements gather.HSMs.
func (v *visitor) Rules(ctx context.Context, c *types.Cluster) (rules diagnosis.Rules, err error) {
	out, err := v.list(ctx, c)
	if err != nil {
		return rules, err
	}
	rules.Quorums = map[string]int{"user": out.QuorumValues.User, "quorum": out.QuorumValues.Quorum, "cluster": out.QuorumValues.Cluster}
	rules.Enforced, rules.Keys = out.MtlsEnforced, out.KeysWithoutSpare
	for _, a := range out.TrustAnchors {
		rules.Anchors = append(rules.Anchors, diagnosis.Anchor(a))
	}
	return rules, nil
}

// Labels implements gather.HSMs. While the key store is connected, KMS is logged in as the keys' owner.
func (v *visitor) Labels(ctx context.Context, c *types.Cluster) ([]string, error) {
	labels, connected, err := v.service.Stores.Labels(ctx, v.call.Scope, aws.ToString(c.ClusterId))
	if err == nil && !connected {
		err = &diagnosis.Missing{Why: "KMS can list its keys in the HSMs only while the key store is connected", Remedy: "connect the key store"}
	}
	return labels, err
}
