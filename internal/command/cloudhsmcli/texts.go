package cloudhsmcli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"keyward/internal/command/clusters"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
)

// failure is an error message that is shown to the operator unchanged.
type failure = clusters.Failure

func failf(format string, args ...any) error { return failure(fmt.Sprintf(format, args...)) }

// Messages. Scripts may depend on them; some are AWS's own.
const (
	textNotLoggedIn = failure("User is not logged in")
	textMismatch    = failure("Passwords do not match")
	textUnreachable = clusters.ErrNoHsm
	textUntrusted   = failure("The HSM certificate could not be verified against the configured CA. Specify the CA " +
		"that signed the cluster's certificate: --hsm-ca-cert FILE")
	textAmbiguous    = failure("The cluster did not confirm the request, which may or may not have been carried out")
	textUnavailable  = failure("The cluster cannot carry out the request at the moment")
	textInterrupted  = failure("Interrupted")
	textBadSignature = failure("Signature verification failed")
)

func selectionError(n int) error {
	return failf("Key selection criteria matched %d keys. Refine selection criteria to select a single key.", n)
}

// loginFailed marks an error of Login, for which errorText has other messages.
type loginFailed struct{ error }

func (l loginFailed) Unwrap() error { return l.error }

// Explain returns the message for an error of connecting to a cluster or, with login, of logging in.
func Explain(err error, login bool) string {
	if login {
		err = loginFailed{err}
	}
	return errorText(err)
}

// errorText returns the value of "data" for err.
func errorText(err error) string {
	var (
		own     failure
		login   loginFailed
		refusal *hsmproto.Error
	)
	switch {
	case errors.As(err, &own):
		return own.Error()
	case errors.Is(err, hsmclient.ErrCertificateRefused):
		cause, _ := hsmclient.CertificateRefusal(err)
		return "HSM is disconnected, because the cluster enforces mTLS: " + cause +
			". Specify a client certificate issued by a trust anchor: configure-cli --client-cert-hsm-tls-file FILE " +
			"--client-key-hsm-tls-file FILE"
	case errors.Is(err, hsmclient.ErrExpired):
		return "The cluster certificate or its CA has expired, and this client has not pinned it. " +
			"Save the ClusterCertificate of aws cloudhsmv2 describe-clusters to a file, and run configure-cli --hsm-ca-cert FILE"
	case errors.Is(err, hsmclient.ErrUntrusted):
		return textUntrusted.Error()
	case errors.Is(err, hsmclient.ErrAmbiguous):
		return textAmbiguous.Error()
	case errors.Is(err, context.Canceled):
		return textInterrupted.Error()
	case errors.Is(err, hsmclient.ErrUnreachable):
		return unreachableText(hsmclient.Tried(err))
	case hsmproto.IsMFARequired(err):
		return textMFARequired.Error()
	case errors.As(err, &login) && errors.As(err, &refusal):
		return loginText(refusal)
	case errors.As(err, &refusal):
		return refusalText(refusal)
	default:
		return err.Error()
	}
}

// MachinesAdvice is for clients that cannot ask the server where the HSMs listen.
const MachinesAdvice = "For a multi-node installation, specify the HSM hosts: " +
	"configure-cli --cluster-id ID --machines NAME,NAME"

// unreachableText names the addresses that were tried. Those of a VPC lead to HSMs of `keyward serve` only with the control plane's help.
func unreachableText(tried []string) string {
	if len(tried) == 0 {
		return textUnreachable.Error()
	}
	text := fmt.Sprintf("%s. Tried %s.", textUnreachable, strings.Join(tried, ", "))
	if strings.Contains(text, fmt.Sprintf(":%d ", hsmproto.ClientPort)) {
		text += " " + MachinesAdvice
	}
	return text
}

func loginText(refusal *hsmproto.Error) string {
	switch refusal.Code {
	case hsmproto.CodeIncorrectCredentials, hsmproto.CodeUserNotFound:
		text := "Login failed: Incorrect authentication credentials"
		if refusal.Detail != "" { // the password was not sent
			text += ". " + refusal.Detail + ". It was not sent to the HSMs and does not count as a wrong password."
		}
		return text
	case hsmproto.CodeLastAttempt:
		return "Login failed: " + hsmclient.LastAttemptReason + ". Enter it at a terminal, or add --password."
	default:
		return refusalText(refusal)
	}
}

var refusalTexts = map[hsmproto.Code]string{
	hsmproto.CodeIncorrectCredentials: "Login failed: Incorrect authentication credentials",
	hsmproto.CodeLocked:               "Login failed: User account is locked",
	hsmproto.CodeUserLoggedIn:         "User is currently logged in",
	hsmproto.CodeUserExclusive:        "User is in exclusive use",
	hsmproto.CodeNotLoggedIn:          textNotLoggedIn.Error(),
	hsmproto.CodePermission:           "Operation not permitted for the current user role",
	hsmproto.CodeUserExists:           "User already exists",
	hsmproto.CodeUserNotFound:         "User does not exist",
	hsmproto.CodeUserOwnsKeys:         "User owns keys and cannot be deleted",
	hsmproto.CodeLastAdmin:            "The last admin cannot be deleted",
	hsmproto.CodeTooManyUsers:         "The maximum number of users is reached",
	hsmproto.CodeConflict:             "The user was changed at the same time, try again",
	hsmproto.CodeActivated:            "Cluster is already activated",
	hsmproto.CodeNotActivated:         "Cluster is not activated",
	hsmproto.CodeKeyNotFound:          selectionError(0).Error(),
	hsmproto.CodeKeyAccess:            "Key access is denied",
	hsmproto.CodeKeyExists:            "A key with this id already exists",
	hsmproto.CodeKeyAvailability:      "Cannot perform the requested key operation as the key must be available on at least 2 HSMs",
	hsmproto.CodeBadCiphertext:        "The wrapped key was not wrapped with this key and these options",
	hsmproto.CodeCapacity:             "The HSM key capacity is exhausted",
	hsmproto.CodeNoSession:            "All sessions are in use, try again later",
	hsmproto.CodeUnavailable:          textUnavailable.Error(),
	hsmproto.CodeInternal:             "The HSM failed to carry out the request",
}

// refusalText returns the HSM's own message if that has more details.
func refusalText(refusal *hsmproto.Error) string {
	switch refusal.Code {
	case hsmproto.CodeBadName, hsmproto.CodeBadPassword, hsmproto.CodeKeyAttribute, hsmproto.CodeWrapTemplate, hsmproto.CodeBadRequest,
		hsmproto.CodeMFA, hsmproto.CodeReadOnly, hsmproto.CodeQuorum:
		if refusal.Detail != "" {
			return refusal.Detail
		}
	}
	if text, ok := refusalTexts[refusal.Code]; ok {
		return text
	}
	return "The HSM refused the request: " + string(refusal.Code)
}
