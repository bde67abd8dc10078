package keystore

import (
	"cmp"
	"context"
	"errors"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/keystore/connection"
	"keyward/internal/services/kms/keys"
)

// The messages are taken from the AWS KMS API Reference. If an exception has several causes, the message names the actual
// one.

// errNotFound and errClusterNotFound have no message, as in AWS.
var (
	errNotFound        = fault.New("CustomKeyStoreNotFoundException", "")
	errClusterNotFound = fault.New("CloudHsmClusterNotFoundException", "")
)

// invalidState names the current state and the states that the operation requires (AWS KMS API Reference,
// CustomKeyStoreInvalidStateException).
func invalidState(r *Record, trigger connection.Trigger) error {
	need := needs[trigger]
	if r.Proxy != nil {
		need = cmp.Or(externalNeeds[trigger], need)
	}
	return fault.New("CustomKeyStoreInvalidStateException",
		"The request was rejected because of the ConnectionState of the custom key store, which is %s. %s", r.State, need)
}

var needs = map[connection.Trigger]string{
	connection.Connect: "This operation is not valid while the ConnectionState is DISCONNECTING or FAILED. " +
		"To reconnect a custom key store in a FAILED state, disconnect it, then connect it.",
	connection.Disconnect: "This operation is not valid while the ConnectionState is DISCONNECTING or DISCONNECTED.",
	connection.Rename:     "NewCustomKeyStoreName can be updated only while the ConnectionState is CONNECTED or DISCONNECTED.",
	connection.Update:     "For all properties other than NewCustomKeyStoreName, the ConnectionState must be DISCONNECTED.",
	connection.Delete:     "This operation is valid only when the ConnectionState is DISCONNECTED.",
	connection.CreateKey:  "This operation is valid only when the ConnectionState is CONNECTED.",
	connection.Random:     "This operation is valid only when the ConnectionState is CONNECTED.",
}

var (
	errNameInUse = fault.New("CustomKeyStoreNameInUseException",
		"The request was rejected because the specified custom key store name is already assigned to another custom key store in the account. "+
			"Try again with a custom key store name that is unique in the account.")
	errClusterInUse = fault.New("CloudHsmClusterInUseException",
		"The request was rejected because the specified CloudHSM cluster is already associated with an CloudHSM key store in the account, "+
			"or it shares a backup history with an CloudHSM key store in the account.")
	errClusterNotActive = fault.New("CloudHsmClusterNotActiveException", "Cluster is not active.")
	errNotRelated       = fault.New("CloudHsmClusterNotRelatedException",
		"The request was rejected because the specified CloudHSM cluster has a different cluster certificate than the original cluster. "+
			"You cannot use the operation to specify an unrelated cluster for an CloudHSM key store.")
	errHasKeys = fault.New("CustomKeyStoreHasCMKsException",
		"The request was rejected because the custom key store contains KMS keys. After verifying that you do not need to use the KMS keys, "+
			"use the ScheduleKeyDeletion operation to delete the KMS keys. After they are deleted, you can delete the custom key store.")
	errMarker = fault.New("InvalidMarkerException", "")
)

// badAnchor returns the error for an invalid trust anchor in a request. AWS documents no other exception for it.
func badAnchor(problem string, args ...any) error {
	return fault.New("IncorrectTrustAnchorException",
		"The request was rejected because the trust anchor certificate in the request to create an CloudHSM key store "+problem, args...)
}

const notAnchor = "is not the trust anchor certificate for the specified CloudHSM cluster. "

// misconfigured names the requirement that the cluster does not meet.
func misconfigured(requirement string) error {
	return fault.New("CloudHsmClusterInvalidConfigurationException",
		"The request was rejected because the associated CloudHSM cluster did not meet the configuration requirements for an CloudHSM key store. %s",
		requirement)
}

// Requirements for clusters (AWS KMS API Reference, CloudHsmClusterInvalidConfigurationException).
const (
	needSubnets = "The CloudHSM cluster must be configured with private subnets in at least two different Availability Zones in the Region."
	needRules   = "The security group for the cluster must include inbound rules and outbound rules that allow TCP traffic on ports 2223-2225. " +
		"The Source in the inbound rules and the Destination in the outbound rules must match the security group ID."
)

func invalid(format string, args ...any) error {
	return fault.New("ValidationException", format, args...)
}

// Messages of failed cryptographic operations in connected stores. textUnreachable starts with the sentence in the AWS
// KMS Developer Guide, "Troubleshooting a custom key store".
const (
	textUnreachable = "KMS cannot communicate with your CloudHSM cluster. This might be a transient network issue. " +
		"If you see this error repeatedly, verify that the Network ACLs and the security group rules for the VPC of your AWS CloudHSM cluster are correct."
	// PasswordRejected is added to textUnreachable, because the network is not at fault. It follows a restore of only the database, or only
	// the HSMs. KMS then stops logging in, so that kmsuser is not locked out. The doctor looks for this sentence.
	PasswordRejected  = "The HSMs rejected the password of kmsuser."
	textWrongPassword = textUnreachable + " " + PasswordRejected

	textLockedOut = "KMS cannot communicate with your AWS CloudHSM cluster because the kmsuser is locked out. " +
		"If you see this error repeatedly, disconnect the AWS CloudHSM key store and reset the kmsuser account password. " +
		"Update the kmsuser password for the custom key store and retry the request."
	textNoSession = "KMS could not obtain a PKCS #11 session with your AWS CloudHSM cluster. Retry the request."
	textTimedOut  = "The system timed out while trying to fulfill the request. You can retry the request."

	// NoMaterial is the part of textNoKey that the doctor looks for.
	NoMaterial = "cannot find the key material"
	textNoKey  = "KMS " + NoMaterial + " for %s in your AWS CloudHSM cluster."
)

// tooMany is returned if the quota of stores is reached.
func tooMany(limit, usage int) error {
	return fault.New("LimitExceededException", "Custom key store quota for this account in this region is %d, current usage is %d.", limit, usage)
}

func keyState(cause error, format string, args ...any) error {
	return fault.New("KMSInvalidStateException", format, args...).Because(cause)
}

// damaged returns the error for all uses of a store whose record does not allow a connection.
func damaged(r *Record, cause error) error {
	return keyState(cause, "KMS cannot use the custom key store %s because its record is corrupted (%v). "+
		"Keep the key store and its cluster, which still has the key material, and contact the operator of this installation.", r.ID, cause)
}

// addStoreDetails sets the event's additional data to the properties of the store that requests do not contain.
func addStoreDetails(call *operation.Call, r *Record) {
	call.Event.Additional = audit.Members{{Name: "customKeyStoreName", Value: r.Name}, {Name: "clusterId", Value: operation.Optional(r.ClusterID)}}
}

// addUpdateDetails is addStoreDetails for an updated store. It also adds the name and the cluster that the update has replaced.
func addUpdateDetails(call *operation.Call, r *Record, name, clusterID string) {
	addStoreDetails(call, r)
	if name != r.Name {
		call.Event.Additional.Add("previousCustomKeyStoreName", name)
	}
	if clusterID != r.ClusterID {
		call.Event.Additional.Add("previousClusterId", clusterID)
	}
}

// clientError returns the API exception for an error of the cluster (AWS KMS Developer Guide, "Troubleshooting a custom
// key store"). k is nil if the operation uses no key.
func clientError(err error, k *keys.Key) error {
	answer, replied := errors.AsType[*hsmproto.Error](err)
	switch {
	case err == nil || errors.Is(err, context.Canceled):
		return err
	case errors.Is(err, errRestoring), hsmclient.IsLoginPending(err), hsmproto.IsCode(err, hsmproto.CodeUnavailable):
		return retryable(err) // the cluster is not disconnected
	case !replied:
		return noReplyError(err)
	}
	switch answer.Code {
	case hsmproto.CodeBadCiphertext:
		return keys.ErrBadCiphertext
	case hsmproto.CodeKeyNotFound, hsmproto.CodeKeyAttribute, hsmproto.CodeKeyAccess:
		if k == nil {
			return err
		}
		return keyState(err, textNoKey, k.ARN())
	case hsmproto.CodeLocked:
		return keyState(err, textLockedOut)
	case hsmproto.CodeNoSession:
		return fault.Internal("KMSInternalException", err, textNoSession)
	case hsmproto.CodeKeyAvailability:
		return misconfigured(needTwoHsms)
	case hsmproto.CodeCapacity:
		return fault.New("LimitExceededException", "Your AWS CloudHSM cluster cannot hold any more keys.").Because(err)
	case hsmproto.CodeIncorrectCredentials:
		return keyState(err, textWrongPassword)
	case hsmproto.CodeNotLoggedIn, hsmproto.CodeUserLoggedIn, hsmproto.CodeUserExclusive, hsmproto.CodeReadOnly:
		return keyState(err, textUnreachable)
	default:
		return err
	}
}

// createKeyError is clientError for CreateKey, which does not return KMSInvalidStateException. SDKs retry the exception
// that it returns instead, because HSMs that do not answer or have no leader usually recover within seconds.
func createKeyError(err error, k *keys.Key) error {
	refused := clientError(err, k)
	if fault.Is(refused, "KMSInvalidStateException") {
		return retryable(err)
	}
	return refused
}

// retryable returns an exception that SDKs retry.
func retryable(cause error) error {
	return fault.Internal("DependencyTimeoutException", cause, textTimedOut)
}

// noReplyError returns the API exception if the cluster was unreachable. All other errors are internal.
func noReplyError(err error) error {
	if hsmclient.IsTransient(err) || errors.Is(err, hsmclient.ErrUntrusted) || errors.Is(err, hsmclient.ErrAmbiguous) ||
		errors.Is(err, hsmclient.ErrClosed) || errors.Is(err, context.DeadlineExceeded) {
		return keyState(err, textUnreachable)
	}
	return err
}
