// Package iamtoolbox implements IAM Toolbox, the API that explains why policies denied a request. The text of a refusal has an
// authorization ID. The explanation is made at once, because policies may change before a caller requests it.
package iamtoolbox

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
)

// API lists the operations (IAM Toolbox API Reference, API version 2018-05-10).
func (s *Service) API() operation.Service {
	return operation.Service{
		SigningName: "iam", Prefix: "iam-toolbox", EventSource: "iam.amazonaws.com",
		Rows: []operation.Row{
			operation.Read("GetRequestAuthorizationDetails", s.getDetails, "AuthorizationId").At("/authorization-details/{authorizationId}"),
			operation.Read("GetRequestAuthorizationPolicy", s.getPolicy, "AuthorizationId", "PolicyUri").At("/authorization-details/{authorizationId}/policy"),
		},
	}
}

// GetRequestAuthorizationDetailsInput names a refusal.
type GetRequestAuthorizationDetailsInput struct {
	AuthorizationId *string `query:"authorizationId"`
	NextToken       *string `query:"nextToken"` // no answer has one, because each has a single evaluation
}

// GetRequestAuthorizationPolicyInput names a refusal and one of the policies in its details.
type GetRequestAuthorizationPolicyInput struct {
	AuthorizationId *string `query:"authorizationId"`
	PolicyUri       *string `query:"policyUri"`
}

// GetRequestAuthorizationPolicyOutput has the policy as it was when the request was denied.
type GetRequestAuthorizationPolicyOutput struct {
	PolicyDocument json.RawMessage `json:"policyDocument"`
}

func (s *Service) getDetails(ctx context.Context, c *operation.Call, in *GetRequestAuthorizationDetailsInput) (*Details, error) {
	e, err := s.find(ctx, c.Scope.Account, *in.AuthorizationId)
	if err != nil {
		return nil, err
	}
	return &e.Details, nil
}

func (s *Service) getPolicy(ctx context.Context, c *operation.Call, in *GetRequestAuthorizationPolicyInput) (*GetRequestAuthorizationPolicyOutput, error) {
	e, err := s.find(ctx, c.Scope.Account, *in.AuthorizationId)
	if err != nil {
		return nil, err
	}
	document, ok := e.Documents[*in.PolicyUri]
	if !ok {
		return nil, errNotFound
	}
	return &GetRequestAuthorizationPolicyOutput{document}, nil
}

var errNotFound = &fault.Error{
	Code: "ResourceNotFoundException", Status: http.StatusNotFound,
	Message: "The requested policy or authorization details do not exist or have expired.",
}

// find returns the explanation of a refusal. Only the account whose principal was refused can read it.
func (s *Service) find(ctx context.Context, account, id string) (*explanation, error) {
	r, waiting := s.waiting(id)
	if !waiting {
		var err error
		if r, err = s.config.Store.Refusal(ctx, id); errors.Is(err, fault.ErrNotFound) {
			return nil, errNotFound
		} else if err != nil {
			return nil, err
		}
	}
	if r.Account != account {
		return nil, errNotFound
	}
	var e explanation
	return &e, json.Unmarshal(r.Explanation, &e)
}
