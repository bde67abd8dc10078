package iam

import (
	"context"
	_ "embed"
	"encoding/csv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"
	"github.com/google/uuid"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
)

// Service-linked roles. keyward's services do not assume them, but clients create them because AWS's services need
// them.

func (s entities) linkedRows() []operation.Row {
	return []operation.Row{
		operation.Write("CreateServiceLinkedRole", s.createServiceLinkedRole, "AWSServiceName", "Description", "CustomSuffix").WithResources(newLinkedRole),
		s.onEntity(identity.Role, operation.Write("DeleteServiceLinkedRole", s.deleteServiceLinkedRole, "RoleName")),
		onName(operation.Read("GetServiceLinkedRoleDeletionStatus", s.getServiceLinkedRoleDeletionStatus, "DeletionTaskId"),
			"DeletionTaskId", func(account, task string) string { return arn.IAM(account, "role"+linkedRoleOf(task)) }),
	}
}

// newLinkedRole returns the resource that CreateServiceLinkedRole needs permission for.
func newLinkedRole(_ context.Context, c *operation.Call, in any) ([]operation.Resource, error) {
	service := member(in, "AWSServiceName")
	name := linkedRoles[service].nameWith(member(in, "CustomSuffix"))
	if _, known := linkedRoles[service]; known {
		c.Event.Additional.AddOnce("roleName", name) // a failed call has no response that names it
	}
	return []operation.Resource{{ARN: arn.IAM(c.Scope.Account, "role"+linkedPath(service)+name), Keys: requestKeys(in)}}, nil
}

const linkedPrefix = "/aws-service-role/"

func linkedPath(service string) string { return linkedPrefix + service + "/" }

// linkedRole is the role that accounts can create for a service.
type linkedRole struct {
	name     string
	policy   string // the ARN of the attached policy
	suffixed bool   // its name may have a suffix
}

func (r linkedRole) nameWith(suffix string) string {
	if suffix == "" {
		return r.name
	}
	return r.name + "_" + suffix
}

var (
	//go:embed linkedroles.csv
	linkedTable string

	linkedRoles    = map[string]linkedRole{} // by service
	linkedPolicies = map[string]bool{}       // by ARN
)

func init() {
	rows, err := csv.NewReader(strings.NewReader(linkedTable)).ReadAll()
	if err != nil {
		panic("iam: linkedroles.csv: " + err.Error())
	}
	for _, row := range rows[1:] {
		r := linkedRole{name: row[1], policy: identity.LinkedPolicies + row[2], suffixed: row[3] == "allowed"}
		linkedRoles[row[0]], linkedPolicies[r.policy] = r, true
	}
}

// checkModifiable refuses service-linked roles, which accounts cannot change.
func checkModifiable(role *identity.Entity) error {
	if role.Kind == identity.Role && strings.HasPrefix(role.Path, linkedPrefix) {
		return fault.New("UnmodifiableEntity", "Cannot perform the operation on the protected role '%s' - this role is only "+
			"modifiable by AWS", role.Name)
	}
	return nil
}

func (s entities) createServiceLinkedRole(ctx context.Context, c *operation.Call, in *iam.CreateServiceLinkedRoleInput) (*iam.CreateServiceLinkedRoleOutput, error) {
	linked, known := linkedRoles[*in.AWSServiceName]
	switch {
	case !known:
		return nil, AccessDenied("%s is not a valid AWS service name (Service Principal)", *in.AWSServiceName)
	case in.CustomSuffix != nil && !linked.suffixed:
		return nil, invalidInput("Custom suffix is not allowed for %s", *in.AWSServiceName)
	}
	name := linked.nameWith(aws.ToString(in.CustomSuffix))
	if _, err := s.Entity(ctx, c.Scope.Account, identity.Role, name); err == nil {
		return nil, invalidInput("Service role name %s has been taken in this account, please try a different suffix.", name)
	}
	role := &identity.Entity{
		Account: c.Scope.Account, Kind: identity.Role, Name: name, ID: identity.NewID(identity.RolePrefix), Path: linkedPath(*in.AWSServiceName),
		Created: s.Now(), Attached: []string{linked.policy}, Role: identity.RoleFacts{
			Description: aws.ToString(in.Description), MaxSession: defaultMaxSession,
			Trust: `{"Version":"2012-10-17","Statement":[{"Action":"sts:AssumeRole","Effect":"Allow","Principal":{"Service":"` +
				*in.AWSServiceName + `"}}]}`,
		},
	}
	out, err := s.insertRole(ctx, c, role)
	if err != nil {
		return nil, err
	}
	return &iam.CreateServiceLinkedRoleOutput{Role: out.Role}, nil
}

const taskPrefix = "task"

// linkedRoleOf returns the path and name of the role in a deletion task's ID, or "/" for an invalid ID.
func linkedRoleOf(task string) string {
	role, found := strings.CutPrefix(task, taskPrefix+linkedPrefix)
	end := strings.LastIndexByte(role, '/')
	if !found || end < 0 {
		return "/"
	}
	return linkedPrefix + role[:end]
}

// deleteServiceLinkedRole deletes the role at once, because no service uses it. The returned task has already succeeded
// (IAM API Reference, DeleteServiceLinkedRole).
func (s entities) deleteServiceLinkedRole(ctx context.Context, c *operation.Call, in *iam.DeleteServiceLinkedRoleInput) (*iam.DeleteServiceLinkedRoleOutput, error) {
	task := &identity.Deletion{Account: c.Scope.Account, Ended: s.Now()}
	err := s.Change(ctx, c.Event, func(tx identity.Tx) error {
		role, err := entity(ctx, tx, c.Scope.Account, identity.Role, *in.RoleName)
		if err != nil {
			return err
		}
		if checkModifiable(role) == nil {
			return noSuchEntity("The service-linked role with name %s cannot be found.", role.Name)
		}
		task.ID = taskPrefix + role.Path + role.Name + "/" + uuid.NewString()
		c.Event.Response.Add("deletionTaskId", task.ID)
		if err := tx.DeleteEntity(role); err != nil {
			return err
		}
		return tx.InsertDeletion(task)
	})
	return &iam.DeleteServiceLinkedRoleOutput{DeletionTaskId: aws.String(task.ID)}, err
}

// getServiceLinkedRoleDeletionStatus finds deletions for as long as identity.Service.Purge keeps them.
func (s entities) getServiceLinkedRoleDeletionStatus(ctx context.Context, c *operation.Call, in *iam.GetServiceLinkedRoleDeletionStatusInput) (*iam.GetServiceLinkedRoleDeletionStatusOutput, error) {
	_, err := s.Deletion(ctx, c.Scope.Account, *in.DeletionTaskId)
	if isMissing(err) {
		return nil, noSuchEntity("The deletion task with id %s cannot be found.", *in.DeletionTaskId)
	}
	return &iam.GetServiceLinkedRoleDeletionStatusOutput{Status: types.DeletionTaskStatusTypeSucceeded}, err
}
