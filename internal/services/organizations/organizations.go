// Package organizations serves the part of the AWS Organizations API that guardrails need: one root with
// its accounts, service control policies (SCPs) and resource control policies (RCPs). The installation is
// the organization. Package identity has the records, and package policy enforces them.
package organizations

import (
	"context"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	api "github.com/aws/aws-sdk-go-v2/service/organizations"
	"github.com/aws/aws-sdk-go-v2/service/organizations/types"

	"keyward/internal/api/operation"
	"keyward/internal/services/identity"
)

// Service implements the API.
type Service struct {
	identity   *identity.Service
	management string
	now        func() time.Time
}

// New returns the Service of an installation. now is the clock by which keys are deleted.
func New(records *identity.Service, management string, now func() time.Time) *Service {
	return &Service{identity: records, management: management, now: now}
}

// API lists the operations.
func (s *Service) API() operation.Service {
	rows := []operation.Row{
		operation.Write("CreateOrganization", s.createOrganization, "FeatureSet"),
		operation.Read("ListRoots", s.listRoots),
		operation.Write("EnablePolicyType", s.enablePolicyType, "RootId", "PolicyType"),
		operation.Read("ListAWSServiceAccessForOrganization", s.listServiceAccess),
		operation.Read("ListOrganizationalUnitsForParent", s.listOrganizationalUnits, "ParentId"),

		operation.Write("CreateAccount", s.createAccount, "RoleName", "IamUserAccessToBilling", "Tags"),
		operation.Read("DescribeCreateAccountStatus", s.describeCreateAccountStatus, "CreateAccountRequestId"),
		operation.Read("DescribeAccount", s.describeAccount, "AccountId"),
		operation.Read("ListAccounts", s.listAccounts),
		operation.Read("ListAccountsForParent", s.listAccountsForParent, "ParentId"),
		operation.Read("ListChildren", s.listChildren, "ParentId", "ChildType"),
		operation.Read("ListParents", s.listParents, "ChildId"),
		operation.Write("CloseAccount", s.closeAccount, "AccountId"),

		operation.Write("CreatePolicy", s.createPolicy, "Name", "Type", "Description", "Content", "Tags"),
		operation.Write("UpdatePolicy", s.updatePolicy, "PolicyId", "Name", "Description", "Content"),
		operation.Write("DeletePolicy", s.deletePolicy, "PolicyId"),
		operation.Read("DescribePolicy", s.describePolicy, "PolicyId"),
		operation.Read("ListPolicies", s.listPolicies, "Filter"),

		operation.Write("AttachPolicy", s.attachPolicy, "PolicyId", "TargetId"),
		operation.Write("DetachPolicy", s.detachPolicy, "PolicyId", "TargetId"),
		operation.Read("ListPoliciesForTarget", s.listPoliciesForTarget, "TargetId", "Filter"),
		operation.Read("ListTargetsForPolicy", s.listTargetsForPolicy, "PolicyId"),

		operation.Write("TagResource", s.tagResource, "ResourceId", "Tags"),
		operation.Write("UntagResource", s.untagResource, "ResourceId", "TagKeys"),
		operation.Read("ListTagsForResource", s.listTags, "ResourceId"),
	}
	for n, row := range rows {
		rows[n] = row.WithResources(s.resources)
	}

	// As in AWS, this is the only operation for member accounts.
	describe := operation.Read("DescribeOrganization", s.describeOrganization)
	describe.InAccount = true

	return operation.Service{
		SigningName: "organizations",
		Target:      "AWSOrganizationsV20161128",
		EventSource: "organizations.amazonaws.com",
		Rows:        append(rows, describe),
	}
}

// organization reads the organization's records, in a transaction or outside.
type organization struct {
	identity.Reader
	management string
	path       string
	id, rootID string
}

func (s *Service) open(ctx context.Context, from identity.Reader) (*organization, error) {
	path, err := from.Organization(ctx)
	if err != nil {
		return nil, err
	}
	if path == "" {
		return nil, errNotInUse
	}

	id, rest, _ := strings.Cut(path, "/")
	rootID, _, _ := strings.Cut(rest, "/")
	return &organization{Reader: from, management: s.management, path: path, id: id, rootID: rootID}, nil
}

func (s *Service) read(ctx context.Context) (*organization, error) { return s.open(ctx, s.identity) }

// change runs fn in a transaction with the call's event. fn may run more than once.
func (s *Service) change(ctx context.Context, c *operation.Call, fn func(*organization, identity.Tx) error) error {
	return s.identity.Change(ctx, c.Event, func(tx identity.Tx) error {
		finished, err := tx.UpgradeFinished()
		if err != nil {
			return err
		}
		if !finished {
			return errUpgradeUnfinished
		}

		o, err := s.open(ctx, tx)
		if err != nil {
			return err
		}
		return fn(o, tx)
	})
}

func (o *organization) arn(kind, id string) string {
	return strings.TrimSuffix("arn:aws:organizations::"+o.management+":"+kind+"/"+o.id+"/"+id, "/")
}

func (o *organization) render(ctx context.Context) (*types.Organization, error) {
	management, err := o.Target(ctx, o.management)
	if err != nil {
		return nil, err
	}

	return &types.Organization{
		Id:                 &o.id,
		Arn:                aws.String(o.arn("organization", "")),
		FeatureSet:         types.OrganizationFeatureSetAll,
		MasterAccountId:    &o.management,
		MasterAccountArn:   aws.String(o.arn("account", o.management)),
		MasterAccountEmail: operation.Optional(management.Email),
	}, nil
}

func (s *Service) describeOrganization(
	ctx context.Context, _ *operation.Call, _ *api.DescribeOrganizationInput,
) (*api.DescribeOrganizationOutput, error) {
	o, err := s.read(ctx)
	if err != nil {
		return nil, err
	}

	rendered, err := o.render(ctx)
	return &api.DescribeOrganizationOutput{Organization: rendered}, err
}

// createOrganization succeeds only in an installation that is older than organizations.
func (s *Service) createOrganization(
	ctx context.Context, c *operation.Call, in *api.CreateOrganizationInput,
) (*api.CreateOrganizationOutput, error) {
	if in.FeatureSet == types.OrganizationFeatureSetConsolidatedBilling {
		return nil, unsupported("consolidated billing")
	}

	var out api.CreateOrganizationOutput
	err := s.identity.Change(ctx, c.Event, func(tx identity.Tx) error {
		path, err := tx.Organization(ctx)
		if err != nil {
			return err
		}
		if path != "" {
			return errAlreadyInOrganization
		}
		if err := tx.SetOrganization(identity.NewOrganization()); err != nil {
			return err
		}

		o, err := s.open(ctx, tx)
		if err == nil {
			out.Organization, err = o.render(ctx)
		}
		return err
	})
	return &out, err
}

func (s *Service) listRoots(ctx context.Context, _ *operation.Call, _ *api.ListRootsInput) (*api.ListRootsOutput, error) {
	o, err := s.read(ctx)
	if err != nil {
		return nil, err
	}

	root := types.Root{Id: &o.rootID, Arn: aws.String(o.arn("root", o.rootID)), Name: aws.String(rootName)}
	for _, t := range policyTypes {
		root.PolicyTypes = append(root.PolicyTypes,
			types.PolicyTypeSummary{Type: t.name, Status: types.PolicyTypeStatusEnabled})
	}
	return &api.ListRootsOutput{Roots: []types.Root{root}}, nil
}

const rootName = "Root"

// enablePolicyType always fails, because both types are always enabled.
func (s *Service) enablePolicyType(
	ctx context.Context, _ *operation.Call, in *api.EnablePolicyTypeInput,
) (*api.EnablePolicyTypeOutput, error) {
	o, err := s.read(ctx)
	if err != nil {
		return nil, err
	}
	if *in.RootId != o.rootID {
		return nil, errRootNotFound
	}

	if _, err := typeNamed(in.PolicyType); err != nil {
		return nil, err
	}
	return nil, errTypeEnabled
}

// listServiceAccess and listOrganizationalUnits exist because Terraform's data sources call them.
func (s *Service) listServiceAccess(
	ctx context.Context, _ *operation.Call, _ *api.ListAWSServiceAccessForOrganizationInput,
) (*api.ListAWSServiceAccessForOrganizationOutput, error) {
	_, err := s.read(ctx)
	none := []types.EnabledServicePrincipal{}
	return &api.ListAWSServiceAccessForOrganizationOutput{EnabledServicePrincipals: none}, err
}

func (s *Service) listOrganizationalUnits(
	ctx context.Context, _ *operation.Call, in *api.ListOrganizationalUnitsForParentInput,
) (*api.ListOrganizationalUnitsForParentOutput, error) {
	_, err := s.readParent(ctx, *in.ParentId)
	return &api.ListOrganizationalUnitsForParentOutput{OrganizationalUnits: []types.OrganizationalUnit{}}, err
}

// readParent is like read, but requires that id is the root's.
func (s *Service) readParent(ctx context.Context, id string) (*organization, error) {
	o, err := s.read(ctx)
	if err == nil && id != o.rootID {
		return nil, errParentNotFound
	}
	return o, err
}
