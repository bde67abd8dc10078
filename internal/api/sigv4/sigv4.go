// Package sigv4 verifies AWS Signature Version 4, in the Authorization header and in presigned queries. It does no I/O:
// the caller looks up access keys and passes in the time.
//
// The order of checks follows the AWS General Reference: Parse, CheckScope, then the caller looks up the access key,
// then CheckTime and Verify. So a client without the secret can find out only whether an access key exists.
package sigv4

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"time"
)

// Algorithm is the only supported algorithm.
const Algorithm = "AWS4-HMAC-SHA256"

const (
	terminator   = "aws4_request"
	isoBasic     = "20060102T150405Z"
	maxSigned    = 64
	dayLength    = len("20060102")
	mismatchText = "The request signature we calculated does not match the signature you provided. Check your AWS Secret " +
		"Access Key and signing method. Consult the service documentation for details."
)

// Kind is the check that rejected a request.
type Kind int

// The kinds, in the order of the checks.
const (
	Missing      Kind = iota + 1 // no signature
	Incomplete                   // missing or malformed parts of the signature
	Scope                        // wrong Region, service, terminator or date in the scope, or unsigned headers
	UnknownKey                   // unknown or inactive access key, or wrong session token
	ExpiredToken                 // expired session
	Expired                      // date outside MaxSkew, or expired presigned request
	Mismatch                     // wrong signature
)

// Error is returned for rejected requests. Message is AWS's text and may be sent to the client.
type Error struct {
	Kind    Kind
	Message string
}

func (e *Error) Error() string { return "sigv4: " + e.Message }

func refuse(k Kind, format string, args ...any) *Error {
	return &Error{k, fmt.Sprintf(format, args...)}
}

// ErrUnknownKey rejects unknown and inactive access keys, and session tokens that do not belong to the access key.
var ErrUnknownKey = &Error{UnknownKey, "The security token included in the request is invalid."}

// ErrWebsite rejects dummy credentials, which every website knows. AWS has no such error.
var ErrWebsite = &Error{UnknownKey, "A web page other than the console cannot use dummy credentials."}

// ErrExpiredToken rejects expired sessions.
var ErrExpiredToken = &Error{ExpiredToken, "The security token included in the request is expired"}

var errMismatch = &Error{Mismatch, mismatchText}

// Request holds the parts of an HTTP request that a signature covers. Verify always computes the hash of Body itself,
// so requests with UNSIGNED-PAYLOAD or a streaming signature are rejected.
type Request struct {
	Method   string
	Path     string // escaped, as in the request line; empty stands for "/"
	RawQuery string
	Host     string
	Header   http.Header
	Body     []byte
}

// Credential is the access key ID and the scope of a signature.
type Credential struct {
	AccessKeyID string
	Day         string // YYYYMMDD
	Region      string
	Service     string
	Terminator  string
}

// Signature holds the parsed signature of a request. It is not verified yet.
type Signature struct {
	Credential
	Time          time.Time
	SignedHeaders string // as sent: names in lower case, separated by semicolons
	Presigned     bool
	SessionToken  string // optional
	signature     [sha256.Size]byte
	stamp         string // Time in ISO 8601 basic format, as used in the string to sign
	dateSent      string // Time as sent, for messages
	payloadHash   string // X-Amz-Content-Sha256 if sent
}
