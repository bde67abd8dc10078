package oauth

import (
	"errors"
	"net/http"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity/oauth/pages"
)

// Exceptions of AWS Sign-In (its API Reference, CreateOAuth2Token).
const (
	validationError = "ValidationException"
	accessDenied    = "AccessDeniedException"
	internalError   = "InternalServerException"
)

func invalid(format string, args ...any) error { return fault.New(validationError, format, args...) }

// denial is an AccessDeniedException. Clients choose their advice by the reason.
type denial struct {
	reason  string
	status  int
	message string
}

func (d denial) Error() string { return d.reason + ": " + d.message }

func (d denial) Unwrap() error {
	return &fault.Error{Code: accessDenied, Status: d.status, Message: d.message}
}

var (
	errCodeExpired  = denial{"AUTHCODE_EXPIRED", http.StatusUnauthorized, "The authorization code is expired, used or not valid. Sign in again."}
	errTokenExpired = denial{"TOKEN_EXPIRED", http.StatusUnauthorized, "The sign-in has expired or was revoked. Sign in again."}
)

// throttled replaces AWS Sign-In's TooManyRequestsError, which is not among the codes that SDKs retry.
const throttled = "ThrottlingException"

var errTooManyRenewals = &fault.Error{Code: throttled, Status: http.StatusTooManyRequests, Message: "Rate exceeded"}

// tokenFault converts an error of STS's rules or of the provider to an exception of CreateOAuth2Token. ended replaces errEnded.
func tokenFault(err error, ended denial) error {
	f, ok := fault.As(err)
	switch {
	case errors.Is(err, errEnded):
		return ended
	case !ok || f.Code == validationError || f.Code == internalError || f.Code == throttled:
		return err
	case f.Code == "IDPCommunicationError": // SDKs retry it
		return fault.Internal(internalError, f.Cause, "%s", f.Message)
	default:
		// Clients drop the message. For INSUFFICIENT_PERMISSIONS they would advise a permission that has no effect here. This reason makes them
		// advise a new sign-in, whose page shows the remaining roles.
		ended.message = f.Message
		return ended
	}
}

// repeatable is the failure of a valid request, which the person can begin again from the page.
type repeatable struct {
	error
	request request
	address string
}

func (r repeatable) Unwrap() error { return r.error }

// refuse implements operation.Service.Refuse. A browser is never redirected after a failure, because the AWS CLI would not show the reason.
func refuse(f operation.Failure) *operation.Response {
	if f.Operation == createToken || f.Operation == revokeToken {
		return refuseProgram(f)
	}
	page := pages.Failure{Cause: pages.ByRequest, Message: f.Fault.Message, RequestID: f.RequestID}
	status := f.Fault.HTTPStatus()
	switch code := f.Fault.Code; {
	case code == internalError:
		page.Cause, page.Message = pages.ByInstallation, "An internal error occurred. See the keyward server log for the cause."
	case status >= http.StatusInternalServerError:
		page.Cause = pages.ByInstallation
	case code == throttled:
		page.Cause, status = pages.ByInstallation, http.StatusTooManyRequests
	case code == "IDPCommunicationError", code == "InvalidIdentityToken":
		page.Cause, status = pages.ByProvider, http.StatusServiceUnavailable
	case code == "AccessDenied", code == "IDPRejectedClaim":
		page.Cause, status = pages.ByPerson, http.StatusForbidden
	}
	if r, ok := errors.AsType[repeatable](f.Err); ok {
		page.Again = r.request.link(r.address, AuthorizePath)
		r.request.Login = true
		page.OtherAccount = r.request.link(r.address, AuthorizePath)
	}
	return show(status, page)
}

func refuseProgram(f operation.Failure) *operation.Response {
	reason := "INVALID_REQUEST"
	if f.Fault.HTTPStatus() >= http.StatusInternalServerError {
		reason = "server_error"
	} else if d, ok := errors.AsType[denial](f.Err); ok {
		reason = d.reason
	}
	response := respond(f.Fault.HTTPStatus(), map[string]string{"error": reason, "message": f.Fault.Message})
	response.Header["X-Amzn-ErrorType"] = []string{f.Fault.Code}
	return response
}
