package emulator

import (
	"bufio"
	"errors"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
)

// response undoes what net/http would change in the emulator's response.
type response struct {
	http.ResponseWriter
	request *requestBody
}

// WriteHeader implements http.ResponseWriter.
func (w response) WriteHeader(status int) {
	if status == http.StatusContinue { // net/http sends its own when the body is first read
		return
	}

	header := w.Header()
	if header["Content-Type"] == nil {
		header["Content-Type"] = nil // disables sniffing
	}
	lowerMetadata(header)

	// In full-duplex mode, net/http panics if it has to skip an unread body to reuse the connection.
	if !w.request.ended.Load() {
		header.Set("Connection", "close")
	}

	w.ResponseWriter.WriteHeader(status)
}

// Unwrap is for http.ResponseController.
func (w response) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// requestBody notices the end of a request's body.
type requestBody struct {
	io.ReadCloser
	ended atomic.Bool
}

// Read implements io.Reader.
func (b *requestBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if errors.Is(err, io.EOF) {
		b.ended.Store(true)
	}
	return n, err
}

// errorMessage matches the message of an error in any of AWS's text protocols.
var errorMessage = regexp.MustCompile(`(?i)"message" *: *"((?:[^"\\]|\\.)+)|<message>([^<]+)`)

// peekError returns the message of a response with a status 4xx, or "". It leaves the body unread.
func peekError(r *http.Response) string {
	const maxError = 2 << 10
	if r.StatusCode/100 != 4 {
		return ""
	}

	body := bufio.NewReaderSize(r.Body, maxError)
	start, _ := body.Peek(maxError) // most errors are shorter
	r.Body = struct {
		io.Reader
		io.Closer
	}{body, r.Body}

	if match := errorMessage.FindSubmatch(start); match != nil {
		return string(match[1]) + string(match[2])
	}
	return ""
}

// lowerMetadata spells the names of an object's metadata in lower case, as S3 does. net/http
// capitalizes header names, and boto3 would pass that spelling on to the application.
func lowerMetadata(header http.Header) {
	for name, values := range header {
		if strings.HasPrefix(name, "X-Amz-Meta-") {
			delete(header, name)
			header[strings.ToLower(name)] = values
		}
	}
}
