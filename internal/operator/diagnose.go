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
	"keyward/internal/base/fault"
	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/gather"
)

// diagnoseKeyStore examines key stores like `keyward doctor`. Each read needs the caller's permission.
func (s *DoctorService) diagnoseKeyStore(ctx context.Context, c *operation.Call, in *DiagnoseKeyStoreInput) (*diagnosis.Report, error) {
	config := gather.Config{
		AWS: aws.Config{
			Region: c.Scope.Region, HTTPClient: s.Within(c),
			BaseEndpoint: aws.String("http://localhost"),                              // never dialled
			Credentials:  credentials.NewStaticCredentialsProvider("within", "-", ""), // the clients need any
		},
		InStores: func(ctx context.Context) ([]kmstypes.KeyMetadata, int, error) {
			return s.Keys.Catalog.InStores(ctx, c)
		},
		HSMs: &visitor{&s.groups.HSMs, c}, Tool: diagnosis.DefaultTool, Now: s.Clock.Now(),
	}
	if files := s.Files; files.Environment != nil && s.inFirstAccount(c) {
		config.Environment, config.Tool, config.AdminPassword = files.Environment(c.Scope.Region), files.Tool, files.AdminPassword
	}
	facts, err := gather.Facts(ctx, config, gather.Subject{Store: aws.ToString(in.CustomKeyStoreId)})
	if refused, ok := errors.AsType[smithy.APIError](err); ok {
		return nil, fault.New(refused.ErrorCode(), "%s", refused.ErrorMessage())
	}
	if err != nil {
		return nil, err
	}
	checks, err := s.lastChecks(ctx, c)
	if err != nil {
		return nil, err
	}

	report := diagnosis.Diagnose(facts)
	for _, check := range checks {
		if check.Ending != nil {
			report.ReportedEndings = append(report.ReportedEndings, check.Ending.Ref())
		}
	}

	warnings, err := s.warnings(ctx, c, checkWarnings(checks))
	report.Warnings = slices.Concat(report.Warnings, checkWarnings(report.Clusters), warnings)
	return &report, err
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
