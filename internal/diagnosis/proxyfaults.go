package diagnosis

import kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

// proxyFault is a failure between KMS and the keys of an external key store. KMS reports it as a ConnectionErrorCode or, while the store is
// connected, only in the message of a KMSInvalidStateException.
type proxyFault struct {
	id, link string
	code     kmstypes.ConnectionErrorCodeType
	message  string // a part of KMS's message that no other has
	shows    shows
	sentence string
	// advice never replaces or deletes anything: a new external key or KMS key cannot decrypt what the old one has encrypted.
	advice string
}

// shows says which calls a fault affects, and so which later call proves that it has ended.
type shows int

const (
	inAllCalls     shows = iota // also in health checks
	inOneKey                    // health checks succeed
	inOneDirection              // of one key: it may encrypt although it cannot decrypt
	inTrials                    // of one key, also when KMS tries its test ciphertext
	inSomeCalls                 // a success proves nothing
)

const replacedKey = "external-key-replaced"

const guideExternal = "AWS KMS Developer Guide, Troubleshooting external key stores"

var proxyFaults = []proxyFault{
	{"proxy-unreachable", LinkProxy, kmstypes.ConnectionErrorCodeTypeXksProxyNotReachable, "", inAllCalls,
		"The proxy is unreachable, disabled or overloaded, or it has no available key manager.",
		checkRoute + " If the proxy responds, check whether it is disabled, is throttling KMS or cannot reach its key manager."},
	{"proxy-unreachable", LinkProxy, "", "cannot communicate with the external key store proxy", inAllCalls, "KMS cannot reach the proxy.", checkRoute},
	{"proxy-network", LinkProxy, kmstypes.ConnectionErrorCodeTypeNetworkErrors, "", inAllCalls,
		"The network between KMS and the proxy failed.", "Check DNS, and the firewalls and load balancers in front of the proxy."},
	{"proxy-tls", LinkProxy, kmstypes.ConnectionErrorCodeTypeXksProxyInvalidTlsConfiguration, "cannot establish a TLS connection", inAllCalls,
		"KMS cannot establish a TLS connection to the proxy.",
		"Install an unexpired certificate on the proxy. The certificate must match the endpoint's host name and " +
			"include the full chain. To trust a private CA, start keyward with --xks-ca."},
	{"proxy-timeout", LinkProxy, kmstypes.ConnectionErrorCodeTypeXksProxyTimedOut, "proxy did not respond in time", inSomeCalls,
		"The proxy did not respond in time.", "Check the load and latency of the proxy and its key manager. " +
			"KMS times out after 250 ms."},
	{"proxy-invalid-response", LinkProxy, kmstypes.ConnectionErrorCodeTypeXksProxyInvalidResponse, "cannot interpret the response", inAllCalls,
		"The proxy returned an invalid response.", "Look for errors in the proxy's log. " +
			"Check that the endpoint points to the proxy, and that no intermediary intercepts or redirects requests."},
	{"proxy-credential", LinkProxy, kmstypes.ConnectionErrorCodeTypeInvalidCredentials, "could not authenticate", inAllCalls,
		"The proxy rejects the key store's authentication credential.",
		"Check that the proxy's clock is within five minutes of the " +
			"KMS clock. If it is, " + newCredential},
	{"proxy-path", LinkProxy, kmstypes.ConnectionErrorCodeTypeXksProxyInvalidConfiguration, "invalid URI path", inAllCalls,
		"The proxy does not recognize the key store's URI path.",
		"Restore the path in the proxy, " +
			"or update the key store (aws kms update-custom-key-store --xks-proxy-uri-path). " +
			"The new path must serve the same keys."},
	{"proxy-denies", LinkProxy, kmstypes.ConnectionErrorCodeTypeXksProxyAccessDenied, "denied access to the operation", inOneDirection,
		"The proxy's authorization rules denied a request from KMS.",
		"Configure the proxy to allow this caller, operation and external key. " +
			"KMS key policies and IAM policies do not affect proxy authorization."},
	{"proxy-audit", LinkProxy, "", "cannot write its audit lines", inAllCalls,
		"The proxy cannot write its audit log, so it rejects all requests.",
		"Free disk space on the proxy, for example by moving old files out of its audit directory. " +
			"The proxy recovers automatically once it can write again. See the proxy's log for the exact error."},
	{"proxy-throttles", LinkProxy, "", "very high request rate", inSomeCalls,
		"The proxy throttled requests from KMS.", "Send fewer requests, or give the proxy and its key manager more capacity."},
	{"proxy-unsupported", LinkProxy, "", "does not support the requested cryptographic operation", inOneDirection,
		"The proxy does not support an operation that KMS needs.",
		"Ask the proxy's vendor for a version that supports the operation. The proxy's log shows which request failed."},
	{"endpoint-service", LinkProxy, kmstypes.ConnectionErrorCodeTypeXksVpcEndpointServiceNotFound, "", inAllCalls,
		"KMS cannot find the VPC endpoint service.", "Check that the service exists in this Region, and that its allowed principals include KMS."},
	{"endpoint-service", LinkProxy, kmstypes.ConnectionErrorCodeTypeXksVpcEndpointServiceInvalidConfiguration, "", inAllCalls,
		"The VPC endpoint service does not meet the requirements of KMS.",
		"Configure the endpoint service with two Availability Zones and a verified private DNS name. Turn off its " +
			"Acceptance required setting."},
	{"manager-unavailable", LinkManager, "", "is in an unhealthy state", inAllCalls,
		"The proxy is disabled, or none of its key managers is available.",
		"If the proxy's owner agrees, enable the proxy (keyward xks-proxy enable). If the proxy is already enabled, " + checkManager},
	{"manager-unreachable", LinkManager, "", "cannot communicate with the external key manager", inOneKey, "The proxy cannot use its key manager.", "If the problem persists, " + checkManager},
	{"manager-timeout", LinkManager, "", "in the time allotted", inSomeCalls,
		"The key manager did not respond to the proxy in time.",
		"Check the load on the key manager and its network connection to the proxy."},
	{"external-key-missing", LinkKeys, "", "could not find the external key", inOneKey, "The proxy cannot find the external key.",
		"Check that the proxy uses the correct key manager. If the external key's ID was changed, change it back. If " +
			"the external key was deleted, restore only this key from a backup, because restoring the whole key " +
			"manager erases newer keys. Keep the KMS key. Do not create a new external key with the same ID, " +
			"because a new key cannot decrypt existing data."},
	{replacedKey, LinkKeys, "", "external key was replaced", inTrials, otherKey, restoreOriginal},
	{replacedKey, LinkKeys, "", "found another key under the ID", inOneDirection, otherKey, restoreOriginal},
	{"external-key-disabled", LinkKeys, "", "external key is not enabled", inOneKey, "The external key is disabled.",
		"If the external key's owner agrees, enable the key " +
			"in the key manager or the proxy (keyward xks-proxy enable LABEL)."},
	{"external-key-usage", LinkKeys, "", "external key does not support the requested operation", inOneDirection,
		"The external key is not enabled for both encryption and decryption.",
		"Allow the external key to encrypt and decrypt in the key manager. Do not replace the external key."},
	{"ciphertext-rejected", LinkKeys, "", "is corrupted, missing, or otherwise invalid", inSomeCalls, "A ciphertext could not be decrypted.",
		"Check the caller's ciphertext and encryption context. If they are correct, the external key ID now refers " +
			"to a different key, on some or all proxies. Do not delete either key: each is needed to decrypt the " +
			"data that it encrypted. First give the new key a different ID. Then give the original key its ID " +
			"back."},
	{"proxy-internal-error", LinkStore, kmstypes.ConnectionErrorCodeTypeInternalError, "", inAllCalls,
		"KMS failed with an internal error.", "Check the keyward server log for the cause. " +
			"If KMS cannot read the stored credential, " + newCredential},
}

// unknownFault stands for codes and messages that proxyFaults lacks.
var unknownFault = proxyFault{"proxy-fails", LinkProxy, "", "", inAllCalls, "KMS cannot use the proxy.",
	"Check the KMS and proxy logs."}

const (
	checkRoute = "Check that the proxy is running and reachable at the endpoint's host name on port 443. " +
		"keyward requires --xks-route to connect to a private address. See the keyward server log for the exact error."
	otherKey        = "The external key was replaced. The new key cannot decrypt existing data, so encryption with it is blocked."
	restoreOriginal = "Keep the new key, because it may have encrypted data in the seconds before it was blocked. " +
		"First give the new key a different ID. Then give the original key its ID back, or restore only that " +
		"key from a backup. Encryption then resumes automatically. If you run several proxies, check that " +
		"they all use the same key manager."
	checkManager = "start the key manager, and check the proxy's log for a successful login. " +
		"Do not guess the PIN or initialize the device: either can erase its keys."
	newCredential = "add a credential to the proxy, and update the key store to use it. " +
		"keyward xks-proxy credential add prints the commands."
)
