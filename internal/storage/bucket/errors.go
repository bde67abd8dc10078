package bucket

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"strings"

	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"keyward/internal/base/terminal"
)

// ErrArchived means that an object is in a storage class such as Glacier.
var ErrArchived = errors.New("the object is archived; make it readable with aws s3api restore-object")

// ErrOutage means that every attempt of a request failed with a temporary error.
var ErrOutage = errors.New("the S3 server is unavailable")

// outageError matches ErrOutage, and keeps its own message.
type outageError struct{ error }

func (outageError) Is(target error) bool { return target == ErrOutage }

var errIncompleteList = errors.New("the server returned an incomplete list")

// ResponseError is an error response from the server.
type ResponseError struct {
	Status        int
	Code, Message string
	Bucket        string
	Owner         string // the expected owner, if any

	region string // the bucket's Region, if the server reported it
}

func (e *ResponseError) Error() string { return "bucket " + e.Bucket + ": " + e.detail() }

func (e *ResponseError) detail() string {
	text := fmt.Sprintf("%d %s %s %s", e.Status, http.StatusText(e.Status), e.Code, e.Message)
	text = strings.TrimSpace(text)

	if e.Status == http.StatusForbidden && e.Owner != "" {
		text += " (the credentials lack a permission, or the bucket does not belong to " + e.Owner + ")"
	}
	return text
}

// asResponse returns the error response in an SDK error, or nil if there is none.
func asResponse(err error) *ResponseError {
	failed, ok := errors.AsType[*smithyhttp.ResponseError](err)
	if !ok || failed.HTTPStatusCode() < 300 {
		return nil
	}

	r := &ResponseError{
		Status: failed.HTTPStatusCode(),
		region: failed.Response.Header.Get("X-Amz-Bucket-Region"),
	}
	if api, ok := errors.AsType[smithy.APIError](err); ok {
		// The SDK substitutes the status text or a placeholder for missing fields.
		if code := api.ErrorCode(); code != strings.ReplaceAll(http.StatusText(r.Status), " ", "") {
			r.Code = code
		}
		if text := api.ErrorMessage(); text != http.StatusText(r.Status) && text != "UnknownError" {
			r.Message = text
		}
	}
	return r
}

// networkCause removes the SDK's prefixes from a network error, and returns other errors unchanged.
func networkCause(err error) error {
	if request, ok := errors.AsType[*url.Error](err); ok {
		return request.Err
	}
	return err
}

// failure adds the operation and the URL to err, which may be nil. It does not wrap err, because
// callers would mistake the io.EOF of a broken connection for a truncated backup.
func (b *Bucket) failure(ctx context.Context, operation, name string, err error) error {
	if err == nil {
		return nil
	}

	mistake := b.config.endpoint.explain(b.name, "set AWS_S3_ADDRESSING_STYLE=virtual", err)

	switch r := asResponse(err); {
	case ctx.Err() != nil:
		err = ctx.Err()
		mistake = ""
	case r != nil && name != "" && (r.Code == "NoSuchKey" || r.Code == "NoSuchVersion"):
		err = fs.ErrNotExist
	case r != nil && r.Code == "InvalidObjectState":
		err = ErrArchived
	case isTemporary(err):
		err = outageError{b.redacted(err)}
	default:
		err = b.redacted(err)
	}

	if mistake != "" {
		err = fmt.Errorf("%w (%s)", err, mistake)
	}
	return fmt.Errorf("%s %s: %w", operation, b.URL(name), err)
}

// redacted returns an explanation of err without any credentials.
func (b *Bucket) redacted(err error) error {
	return errors.New(terminal.Visible(b.config.redact(b.explain(err))))
}

func (b *Bucket) explain(err error) string {
	if r := asResponse(err); r != nil {
		r.Owner = b.config.owner
		return b.explainResponse(r) + ": " + r.detail()
	}

	cause := networkCause(err)
	switch {
	case isUntrusted(err):
		return fmt.Sprintf("the server's certificate is not trusted (check AWS_CA_BUNDLE in %s): %v",
			b.config.path, cause)
	case isTimeout(err):
		return "the S3 server is not responding: " + cause.Error()
	case isTemporary(err):
		return "the connection to the S3 server failed: " + cause.Error()
	}
	return cause.Error()
}

func (b *Bucket) explainResponse(r *ResponseError) string {
	file := b.config.path
	if r.region != "" && r.region != b.config.region && r.Status <= http.StatusBadRequest {
		return fmt.Sprintf("the Region is incorrect (set AWS_REGION=%s in %s)", r.region, file)
	}

	switch r.Code {
	case "NoSuchBucket":
		return "the bucket does not exist"
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken", "ExpiredToken":
		return "the credentials in " + file + " are incorrect or expired"
	case "AuthorizationHeaderMalformed", "PermanentRedirect", "InvalidRegion":
		return "the Region may be incorrect (check AWS_REGION in " + file + ")"
	case "AccessDenied":
		return "permission denied for the credentials in " + file
	}

	switch {
	case r.Status == http.StatusInsufficientStorage || strings.Contains(r.Code, "QuotaExceeded"):
		return "the bucket is full"
	case r.Status == http.StatusPreconditionFailed:
		return "the object was replaced during the download"
	case r.Status >= http.StatusInternalServerError:
		return "the S3 server failed (check its log and its free disk space)"
	}
	return "the server rejected the request"
}
