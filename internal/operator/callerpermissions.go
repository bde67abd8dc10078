package operator

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
)

// GetCallerPermissionsInput selects the actions.
type GetCallerPermissionsInput struct {
	KeyId *string // an ID, an alias or the ARN of either
	// Actions replace the KMS actions. They are actions of any service that name no single resource, such as "iam:ListUsers".
	Actions []string
}

// GetCallerPermissionsOutput lists the KMS actions on a key, such as "kms:Encrypt", and the actions that need no key. Without a key, it lists
// only the latter. Conditional has the allowed KMS actions whose conditions depend on the call, such as on the encryption context.
type GetCallerPermissionsOutput struct {
	Allowed, Denied, Conditional []string

	// Version is the responding node's version, if the input has Actions. The console reads it here
	// because every signed-in user, but no unauthenticated client, may make this call.
	Version *string
}

// getCallerPermissions needs no permission, because callers can find out the same by trying.
func (s *PeopleService) getCallerPermissions(ctx context.Context, c *operation.Call, in *GetCallerPermissionsInput) (*GetCallerPermissionsOutput, error) {
	if len(in.Actions) > 0 {
		return s.decideActions(c, in.Actions), nil
	}
	may, err := s.Keys.Access.OfCaller(ctx, c, aws.ToString(in.KeyId))
	if err != nil {
		return nil, err
	}
	return &GetCallerPermissionsOutput{Allowed: may.Allowed, Denied: may.Denied, Conditional: may.Conditional}, nil
}

// iamPaths stand for the resources of IAM's actions, which policies often name as in "user/*".
var iamPaths = map[string]string{
	"iam:CreateUser": "user/", "iam:ListUsers": "user/", "iam:ListGroups": "group/", "iam:ListRoles": "role/", "iam:ListPolicies": "policy/",
}

// decideActions decides as calls without input would be decided.
func (s *Common) decideActions(c *operation.Call, actions []string) *GetCallerPermissionsOutput {
	out := &GetCallerPermissionsOutput{Allowed: []string{}, Denied: []string{}, Version: operation.Optional(s.Version)}
	for _, action := range actions {
		r := c.RequestFor(operation.Resource{ARN: "*", Action: action, Power: s.isPower(action)})
		if path, ok := iamPaths[action]; ok {
			r.Resource = arn.IAM(c.Scope.Account, path)
		}
		inReach := !r.Power || s.inFirstAccount(c)
		if inReach && policy.Evaluate(&r).Allowed {
			out.Allowed = append(out.Allowed, action)
		} else {
			out.Denied = append(out.Denied, action)
		}
	}
	return out
}
