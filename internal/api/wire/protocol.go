package wire

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"keyward/internal/api/operation"
	"keyward/internal/api/sigv4"
	"keyward/internal/api/wire/awscbor"
	"keyward/internal/api/wire/awsjson"
	"keyward/internal/api/wire/awsquery"
	"keyward/internal/base/fault"
)

// protocol is the wire protocol of one service, with the service's own error codes.
type protocol interface {
	// describe sets the header fields of an answer that depend on the protocol. code is that of an error.
	describe(h http.Header, body []byte, code string)
	// operation returns the operation's name.
	operation(x *exchange, r *http.Request) (string, error)
	// unknown returns the error for an operation that does not exist.
	unknown(x *exchange, name string) *fault.Error
	decode(x *exchange, in any) error
	// encode appends a successful answer to b. out is nil for an operation without output.
	encode(b []byte, x *exchange, out any) ([]byte, error)
	refuse(x *exchange, f *fault.Error) []byte
	unauthenticated(*sigv4.Error) *fault.Error
	// denied returns the error for a caller without permission. message gives the reason.
	denied(message string) *fault.Error
	internal(cause error) *fault.Error
}

// form is a Query request's parameters.
type form = url.Values

// protocolOf returns the protocol of s. Only JSON services have a target.
func protocolOf(s operation.Service) (protocol, error) {
	if s.Refuse != nil {
		return web{jsonProtocol{internalCode: "InternalServerException"}}, nil
	}
	if len(s.Rows) > 0 && s.Rows[0].Path != "" {
		return newRESTJSON(s.Rows), nil
	}
	if s.Target == "" {
		dialect, ok := dialects[s.SigningName]
		if !ok {
			return nil, fmt.Errorf("wire: no Query dialect is known for %s", s.SigningName)
		}
		return query{dialect}, nil
	}
	p, ok := jsonServices[s.SigningName]
	if !ok {
		return nil, fmt.Errorf("wire: no JSON manners are known for %s", s.SigningName)
	}
	return p, nil
}

var dialects = map[string]awsquery.Dialect{"sts": awsquery.STS, "iam": awsquery.IAM, "ec2": awsquery.EC2}

var jsonServices = map[string]jsonProtocol{
	"kms": {namespace: "com.amazonaws.kms", message: "message", internalCode: "KMSInternalException", deniedCode: "AccessDeniedException"},
	"cloudhsm": {
		namespace: "com.amazonaws.cloudhsmv2", message: "Message", internalCode: "CloudHsmInternalFailureException", deniedCode: "CloudHsmAccessDeniedException",
		header: true,
	},
	"cloudtrail": {namespace: "com.amazonaws.cloudtrail", message: "message", internalCode: "InternalFailure", deniedCode: "AccessDeniedException"},
	"tagging": {
		namespace: "com.amazonaws.resourcegroupstaggingapi", message: "Message", internalCode: "InternalServiceException",
		deniedCode: "AccessDeniedException",
	},
	"organizations": {
		namespace: "com.amazonaws.organizations", message: "Message", internalCode: "ServiceException",
		deniedCode: "AccessDeniedException",
	},
	"keyward": {namespace: "keyward", message: "message", internalCode: "InternalFailure", deniedCode: "AccessDeniedException"},
}

// plainJSON answers requests that were not routed to a service.
var plainJSON = jsonProtocol{namespace: "com.amazon.coral.service", message: "message", internalCode: "InternalFailure"}

const (
	jsonType    = "application/x-amz-json-1.1"
	json10Type  = "application/x-amz-json-1.0" // differs from 1.1 only in errors, whose clients must read both forms
	cborType    = "application/cbor"
	formType    = "application/x-www-form-urlencoded"
	internalMsg = "The request was rejected because an internal exception occurred. The request can be retried."
)

var (
	jsonTypes = []string{jsonType} // header values are shared and must not be changed
	xmlTypes  = []string{"text/xml;charset=UTF-8"}
	cborTypes = []string{cborType}
	restTypes = []string{"application/json"} // also of Query answers in JSON
	rpcV2     = []string{"rpc-v2-cbor"}
)

// jsonProtocol is AWS JSON 1.1.
type jsonProtocol struct {
	namespace    string // of the service's Smithy model
	message      string // the error member that holds the text
	internalCode string
	deniedCode   string
	header       bool // errors are also sent in the header field X-Amzn-ErrorType
}

func (p jsonProtocol) describe(h http.Header, _ []byte, code string) {
	h["Content-Type"] = jsonTypes
	if code != "" && p.header {
		h["X-Amzn-ErrorType"] = []string{code}
	}
}

func (jsonProtocol) operation(_ *exchange, r *http.Request) (string, error) {
	_, name := splitTarget(r.Header.Get("X-Amz-Target"))
	return name, nil
}

func (jsonProtocol) unknown(x *exchange, name string) *fault.Error {
	if name == "" {
		return errUnknownOperation
	}
	return lacks(errUnknownOperation.Code, x, name)
}

// lacks returns the error for an operation that keyward does not have. Its message is not AWS's, because the operation may exist at AWS.
func lacks(code string, x *exchange, name string) *fault.Error {
	return fault.New(code, "keyward does not have the operation %.100s of %s.", name, x.service.Name())
}

func (jsonProtocol) decode(x *exchange, in any) error {
	if err := awsjson.Decode(x.request.Body, in); err != nil {
		return err
	}
	x.lost = findLosses(x.request.Body)
	return nil
}

func (jsonProtocol) encode(b []byte, _ *exchange, out any) ([]byte, error) {
	if out == nil {
		return b, nil
	}
	return awsjson.Append(b, out)
}

func (p jsonProtocol) refuse(_ *exchange, f *fault.Error) []byte {
	b := append(make([]byte, 0, 256), `{"__type":"`...)
	b = append(append(b, f.Code...), '"')
	if f.Message != "" {
		b = append(append(append(b, `,"`...), p.message...), `":`...)
		// Invalid UTF-8 is replaced. Only messages that quote the request can contain it.
		b, _ = jsontext.AppendQuote(b, f.Message)
	}
	return append(b, '}')
}

func (jsonProtocol) unauthenticated(e *sigv4.Error) *fault.Error {
	return fault.New(jsonRefusals[e.Kind], "%s", e.Message)
}

var jsonRefusals = map[sigv4.Kind]string{
	sigv4.Missing:      "MissingAuthenticationTokenException",
	sigv4.Incomplete:   "IncompleteSignatureException",
	sigv4.Scope:        "InvalidSignatureException",
	sigv4.UnknownKey:   "UnrecognizedClientException",
	sigv4.ExpiredToken: "ExpiredTokenException",
	sigv4.Expired:      "InvalidSignatureException",
	sigv4.Mismatch:     "InvalidSignatureException",
}

func (p jsonProtocol) denied(message string) *fault.Error {
	return fault.New(p.deniedCode, "%s", message)
}

func (p jsonProtocol) internal(cause error) *fault.Error {
	return internalError(p.internalCode, cause)
}

// cborProtocol is Smithy's protocol RPC v2 CBOR. It has the errors of the service's JSON protocol, named by their absolute shape IDs.
type cborProtocol struct{ jsonProtocol }

func (cborProtocol) describe(h http.Header, body []byte, _ string) {
	h["Smithy-Protocol"] = rpcV2
	if len(body) > 0 {
		h["Content-Type"] = cborTypes
	}
}

func (cborProtocol) operation(_ *exchange, r *http.Request) (string, error) {
	_, name := splitPath(r.URL.Path)
	return name, nil
}

func (cborProtocol) decode(x *exchange, in any) error {
	if err := awscbor.Decode(x.request.Body, in); err != nil {
		return err
	}
	x.lost = findCBORLosses(x.request.Body)
	return nil
}

func (cborProtocol) encode(b []byte, _ *exchange, out any) ([]byte, error) {
	if out == nil {
		return b, nil
	}
	return awscbor.Append(b, out)
}

func (p cborProtocol) refuse(_ *exchange, f *fault.Error) []byte {
	members := map[string]string{"__type": p.namespace + "#" + f.Code}
	if text := strings.ToValidUTF8(f.Message, "\ufffd"); text != "" {
		members[p.message], members["message"] = text, text // SDKs read errors that are not in the service's model only from "message"
	}
	body, _ := awscbor.Append(nil, members) // cannot fail for text
	return body
}

// query is the AWS Query protocol. EC2 has one dialect, and IAM and STS share another.
type query struct{ awsquery.Dialect }

func (query) describe(h http.Header, _ []byte, _ string) { h["Content-Type"] = xmlTypes }

// operation also parses the form, which contains the operation's name.
func (q query) operation(x *exchange, r *http.Request) (string, error) {
	var err error
	if x.form, err = parseForm(r, x.request.Body); err != nil {
		return "", fault.New("MalformedQueryString", "The query string contains a syntax error.")
	}
	name := x.form.Get("Action")
	if name == "" {
		return "", fault.New("MissingAction", "The request is missing an action or operation parameter.")
	}
	if x.form.Get("Version") != q.Version {
		return "", q.otherVersion(x, name)
	}
	return name, nil
}

// parseForm merges the parameters of the URL and of the body.
func parseForm(r *http.Request, body []byte) (form, error) {
	values, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil || r.Method == http.MethodGet {
		return values, err
	}
	posted, err := url.ParseQuery(string(body))
	for name, v := range values {
		posted[name] = append(posted[name], v...)
	}
	return posted, err
}

func (query) unknown(x *exchange, name string) *fault.Error { return lacks("InvalidAction", x, name) }

// otherVersion returns AWS's error for a version that the API does not have.
func (q query) otherVersion(x *exchange, name string) *fault.Error {
	if q.EC2 {
		return fault.New("InvalidAction", "The action %s is not valid for this web service.", name)
	}
	version := cmp.Or(x.form.Get("Version"), "NO_VERSION_SPECIFIED")
	return fault.New("InvalidAction", "Could not find operation %s for version %s", name, version)
}

func (query) decode(x *exchange, in any) error { return awsquery.Decode(x.form, in) }

func (q query) encode(b []byte, x *exchange, out any) ([]byte, error) {
	text, err := q.Encode(x.row.Name, x.requestID, out)
	return append(b, text...), err
}

func (q query) refuse(x *exchange, f *fault.Error) []byte { return q.Error(x.requestID, f) }

func (q query) unauthenticated(e *sigv4.Error) *fault.Error {
	if q.EC2 {
		return ec2Refusal(e)
	}
	return forbidden(fault.New(queryRefusals[e.Kind], "%s", e.Message))
}

var queryRefusals = map[sigv4.Kind]string{
	sigv4.Missing:      "MissingAuthenticationToken",
	sigv4.Incomplete:   "IncompleteSignature",
	sigv4.Scope:        "SignatureDoesNotMatch",
	sigv4.UnknownKey:   "InvalidClientTokenId",
	sigv4.ExpiredToken: "ExpiredToken",
	sigv4.Expired:      "SignatureDoesNotMatch",
	sigv4.Mismatch:     "SignatureDoesNotMatch",
}

// ec2Refusal returns EC2's error codes. EC2 answers an unknown access key and a wrong signature alike.
func ec2Refusal(e *sigv4.Error) *fault.Error {
	switch e.Kind {
	case sigv4.Expired, sigv4.ExpiredToken:
		return fault.New("RequestExpired", "Request has expired.")
	case sigv4.Missing, sigv4.Incomplete:
		return forbidden(fault.New(queryRefusals[e.Kind], "%s", e.Message))
	default:
		f := fault.New("AuthFailure", "AWS was not able to validate the provided access credentials")
		f.Status = http.StatusUnauthorized
		return f
	}
}

func (q query) denied(message string) *fault.Error {
	if q.EC2 {
		return forbidden(fault.New("UnauthorizedOperation", "You are not authorized to perform this operation. %s", message))
	}
	return forbidden(fault.New("AccessDenied", "%s", message))
}

func (query) internal(cause error) *fault.Error {
	return internalError("InternalFailure", cause)
}

// internalError hides the cause of a failure from the client. It only points out a corrupted
// record, which no retry can fix. The record's name stays in the log: it may be another account's.
func internalError(code string, cause error) *fault.Error {
	if errors.Is(cause, fault.ErrNoProof) {
		return fault.Internal(code, cause, "A database record that the request needs failed its integrity check. "+
			"An operator can find it with: keyward admin records check")
	}
	return fault.Internal(code, cause, internalMsg)
}
