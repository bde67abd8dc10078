package hsmproto

import "errors"

// Code is the reason why an HSM refused a request. Clients decide by Code alone; Detail is for people.
type Code string

// Codes, with the operations that return them and their meaning.
const (
	CodeIncorrectCredentials Code = "INCORRECT_CREDENTIALS" // Login: unknown user, wrong role, or wrong password (which the HSM counts)
	CodeLocked               Code = "LOCKED"                // Login: locked after MaxWrongPasswords on this HSM; the right one is refused too
	CodeLastAttempt          Code = "LAST_ATTEMPT"          // Login with KeepLastAttempt: the password was neither checked nor counted
	CodeMFA                  Code = "MFA"                   // Login, ChangeMFA: the signature is wrong or late; Detail is the text that the operators' shell prints
	CodeUserLoggedIn         Code = "USER_LOGGED_IN"        // ChangePassword, DeleteUser, exclusive Login: the user is logged in from another client
	CodeUserExclusive        Code = "USER_EXCLUSIVE"        // Login, ChangePassword: another client has an exclusive login as this user
	CodeNotLoggedIn          Code = "NOT_LOGGED_IN"         // the connection has no session, or no longer has one
	CodePermission           Code = "PERMISSION"            // the user's role does not allow the operation
	CodeUserExists           Code = "USER_EXISTS"
	CodeUserNotFound         Code = "USER_NOT_FOUND"
	CodeUserOwnsKeys         Code = "USER_OWNS_KEYS"
	CodeLastAdmin            Code = "LAST_ADMIN"
	CodeTooManyUsers         Code = "TOO_MANY_USERS"
	CodeConflict             Code = "CONFLICT"     // the user has changed since the request's Version; nothing was done
	CodeBadName              Code = "BAD_NAME"     // Detail is the text that the operators' shell prints
	CodeBadPassword          Code = "BAD_PASSWORD" // Detail is the text that the operators' shell prints
	CodeActivated            Code = "ALREADY_ACTIVATED"
	CodeNotActivated         Code = "NOT_ACTIVATED" // a new cluster accepts only Activate, Info and ListUsers
	CodeKeyNotFound          Code = "KEY_NOT_FOUND" // no such key, or not visible to the session
	CodeKeyAccess            Code = "KEY_ACCESS"    // the key is visible, but the operation is reserved to its owner
	CodeKeyExists            Code = "KEY_ID_EXISTS"
	CodeKeyAttribute         Code = "KEY_ATTRIBUTE"    // an attribute forbids this use, or cannot have this value
	CodeKeyAvailability      Code = "KEY_AVAILABILITY" // fewer than MinHsms HSMs have the key
	CodeWrapTemplate         Code = "WRAP_TEMPLATE"    // WrapKey: the key does not match the template of the wrapping key
	CodeQuorum               Code = "QUORUM"           // the rules of quorum authentication forbid it; Detail is the text that the operators' shell prints
	CodeCapacity             Code = "CAPACITY"
	CodeBadCiphertext        Code = "BAD_CIPHERTEXT" // Decrypt: not encrypted under this key with this AAD
	CodeBadRequest           Code = "BAD_REQUEST"    // malformed or over a limit
	CodeNoSession            Code = "NO_SESSION"     // all sessions are in use; retry later
	CodeReadOnly             Code = "READ_ONLY"      // see SetReadOnlyRequest; Detail is the text that the operators' shell prints
	// CodeUnavailable means that the HSM cannot reach agreement with its cluster at the moment: there is no leader, or
	// too few HSMs. The request had no effect, or its outcome is unknown. Reads and cryptography need no agreement once
	// the HSM has joined and, after a start, replayed its log.
	CodeUnavailable Code = "UNAVAILABLE"
	CodeInternal    Code = "INTERNAL"
)

// Error is a refusal by an HSM.
type Error struct {
	Code   Code   `cbor:"1,keyasint"`
	Detail string `cbor:"2,keyasint,omitempty"`
}

func (e *Error) Error() string {
	if e.Detail == "" {
		return "hsm: " + string(e.Code)
	}
	return "hsm: " + string(e.Code) + ": " + e.Detail
}

// Is makes errors.Is compare codes.
func (e *Error) Is(target error) bool {
	t, ok := target.(*Error)
	return ok && t.Code == e.Code
}

// IsCode reports whether err is a refusal with this code.
func IsCode(err error, code Code) bool { return errors.Is(err, &Error{Code: code}) }

// ErrUnknownOp is the refusal of an operation that the HSM does not have.
var ErrUnknownOp = &Error{Code: CodeBadRequest, Detail: "unknown operation"}

// ErrUnreadable is the refusal of a request that is malformed, or has a member that the HSM does not know.
var ErrUnreadable = &Error{Code: CodeBadRequest, Detail: "malformed request"}
