package keystore

import (
	"cmp"
	"errors"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/xks"
	"keyward/internal/base/fault"
	"keyward/internal/services/keystore/connection"
)

var (
	errClusterMembers = invalid("Parameters of an AWS CloudHSM key store cannot be used with a custom key store of type EXTERNAL_KEY_STORE.")
	errURIInUse       = fault.New("XksProxyUriInUseException",
		"The request was rejected because the concatenation of the XksProxyUriEndpoint and XksProxyUriPath is already associated with another "+
			"external key store in this Amazon Web Services Region. Each external key store in a Region must use a unique external key store proxy API address.")
	errNoEndpointService = fault.New("XksProxyVpcEndpointServiceNotFoundException",
		"The request was rejected because KMS could not find the specified VPC endpoint service. This installation has no VPC endpoint services. "+
			"Use PUBLIC_ENDPOINT, and for a proxy at a private address, start keyward with --xks-route.")
	errKeyReplaced = fault.New("KMSInvalidStateException", "%s", textReplaced)
	errNoRandom    = fault.New("UnsupportedOperationException", "GenerateRandom is not supported in an external key store.")
)

// symptom is how clients see one cause of a failed call to a proxy. AWS documents the exception and the code for only some causes; the
// others are keyward's choice.
type symptom struct {
	configuring string // exception of CreateCustomKeyStore and UpdateCustomKeyStore
	connecting  types.ConnectionErrorCodeType
	creating    string // exception of CreateKey, if it is not CustomKeyStoreInvalidStateException
	transient   bool   // another try may succeed
	text        string
}

const (
	uriUnreachable       = "XksProxyUriUnreachableException"
	invalidConfiguration = "XksProxyInvalidConfigurationException"
	invalidResponse      = "XksProxyInvalidResponseException"
	invalidKey           = "XksKeyInvalidConfigurationException"

	notReachable = types.ConnectionErrorCodeTypeXksProxyNotReachable
	timedOut     = types.ConnectionErrorCodeTypeXksProxyTimedOut
	unreadable   = types.ConnectionErrorCodeTypeXksProxyInvalidResponse
)

// The texts come from the AWS KMS Developer Guide, "Troubleshooting external key stores".
const (
	rejected = "The external key store proxy rejected the request because "
	report   = "If you see this error repeatedly, report it to your external key store proxy administrator."

	textNoProxy = "AWS KMS cannot communicate with the external key store proxy. This might be a transient network issue. If you see this error " +
		"repeatedly, verify that your external key store proxy is active and is connected to the network, and that its endpoint URI is correct " +
		"in your external key store."
	textUnreadable = "AWS KMS cannot interpret the response from the external key store proxy. " + report
	textInnerLayer = "The ciphertext that the external key store proxy submitted for decryption, or the encryption context, is corrupted, missing, " +
		"or otherwise invalid."
)

// AWS has no texts for these causes.
const (
	textReplaced = "The external key was replaced: the external key store proxy has another key under its ID, " +
		"which cannot decrypt existing ciphertexts. Encryption is blocked until the original key is restored or " +
		"the new key is accepted. Run keyward doctor for the repair steps."
	textReplacedInProxy = rejected + "it has found another key under the ID of the external key. " +
		"Run keyward doctor for the repair steps."
	textNoAuditLine = rejected + "it cannot write its audit lines. Verify that its disk has free space."
)

var symptoms = map[xks.Cause]symptom{
	xks.Unreachable: {uriUnreachable, notReachable, "", true, textNoProxy},
	xks.Broken:      {uriUnreachable, types.ConnectionErrorCodeTypeNetworkErrors, "", true, textNoProxy},
	xks.BadTLS: {invalidConfiguration, types.ConnectionErrorCodeTypeXksProxyInvalidTlsConfiguration, "", false,
		"AWS KMS cannot establish a TLS connection to the external key store proxy. Verify the TLS configuration, including its certificate."},
	xks.TimedOut: {uriUnreachable, timedOut, "", true,
		"AWS KMS rejected the request because the external key store proxy did not respond in time. Retry the request. " + report},
	xks.InvalidResponse: {invalidResponse, unreadable, "", false, textUnreadable},
	xks.Unhealthy: {uriUnreachable, notReachable, "", true,
		"The external key store proxy is in an unhealthy state. If you see this message repeatedly, notify your external key store proxy administrator."},

	xks.Cause(xks.Validation): {invalidResponse, unreadable, "", false, textUnreadable},
	xks.Cause(xks.InvalidState): {uriUnreachable, notReachable, invalidKey, false,
		rejected + "the external key is not enabled in the external key manager."},
	xks.Cause(xks.InvalidCiphertext): {invalidResponse, unreadable, "", false,
		rejected + "the specified ciphertext or additional authenticated data is corrupted, missing, or otherwise invalid."},
	xks.Cause(xks.InvalidKeyUsage): {invalidResponse, unreadable, invalidKey, false,
		rejected + "the external key does not support the requested operation."},
	xks.Cause(xks.AuthenticationFailed): {"XksProxyIncorrectAuthenticationCredentialException", types.ConnectionErrorCodeTypeInvalidCredentials, "", false,
		rejected + "it could not authenticate AWS KMS. Verify the credentials for your external key store and update if necessary."},
	xks.Cause(xks.AccessDenied): {invalidConfiguration, types.ConnectionErrorCodeTypeXksProxyAccessDenied, "", false,
		"The external key store proxy denied access to the operation. Verify that the user and the external key are both authorized for this " +
			"operation, and try the request again."},
	xks.Cause(xks.KeyNotFound): {invalidResponse, unreadable, "XksKeyNotFoundException", false, rejected + "it could not find the external key."},
	xks.Cause(xks.InvalidURIPath): {invalidConfiguration, types.ConnectionErrorCodeTypeXksProxyInvalidConfiguration, "", false,
		"The external key store proxy rejected the request because of an invalid URI path. Verify the URI path for your external key store and " +
			"update if necessary."},
	xks.Cause(xks.Throttling): {uriUnreachable, notReachable, "", true,
		"The external key store proxy rejected the request due to a very high request rate. Reduce the frequency of your calls using KMS keys in " +
			"this external key store."},
	xks.Cause(xks.UnsupportedOperation): {invalidResponse, unreadable, "UnsupportedOperationException", false,
		rejected + "it does not support the requested cryptographic operation."},
	xks.Cause(xks.DependencyTimeout): {uriUnreachable, timedOut, "", true,
		"The external key store proxy did not respond to the request in the time allotted. Retry the request. " + report},
	xks.Cause(xks.Internal): {invalidResponse, unreadable, "", true,
		rejected + "it cannot communicate with the external key manager. Verify that the external key store proxy configuration is correct and " +
			"that the external key manager is available."},
}

// proxyError returns the exception for an error of a proxy, and leaves other errors as they are. The exception has no cause, which
// would be logged for each call: proxyLink.note and Manager.probe log it at a limited rate.
func proxyError(err error, code func(symptom) string) error {
	s, ok := symptoms[xks.CauseOf(err)]
	switch {
	case !ok:
		return err
	case errors.Is(err, xks.ErrKeyReplaced):
		s.text = textReplacedInProxy
	case errors.Is(err, xks.ErrNoAuditLine):
		s.text = textNoAuditLine
	}
	return fault.New(code(s), "%s", s.text)
}

// configurationError is proxyError for CreateCustomKeyStore and UpdateCustomKeyStore.
func configurationError(err error) error {
	if xks.NameOf(err) == xks.InvalidState { // they name no key, so the store is disabled
		err = &xks.Failure{Cause: xks.Unhealthy, Err: err}
	}
	return proxyError(err, func(s symptom) string { return s.configuring })
}

// externalKeyError is proxyError for CreateKey.
func externalKeyError(err error) error {
	return proxyError(err, func(s symptom) string { return cmp.Or(s.creating, "CustomKeyStoreInvalidStateException") })
}

// useError is proxyError for cryptographic operations. SDKs do not retry its exception.
func useError(err error) error {
	return proxyError(err, func(symptom) string { return "KMSInvalidStateException" })
}

// proxyErrorCode returns the ConnectionErrorCode of a failed attempt to connect.
func proxyErrorCode(err error) types.ConnectionErrorCodeType {
	return cmp.Or(symptoms[xks.CauseOf(err)].connecting, types.ConnectionErrorCodeTypeInternalError)
}

// externalNeeds replaces entries of needs for external key stores.
var externalNeeds = map[connection.Trigger]string{
	connection.Rename: "The name, XksProxyAuthenticationCredential and XksProxyUriPath can be updated only while the ConnectionState is " +
		"CONNECTED or DISCONNECTED.",
	connection.Update: "For XksProxyUriEndpoint and XksProxyConnectivity, the ConnectionState must be DISCONNECTED.",
}
