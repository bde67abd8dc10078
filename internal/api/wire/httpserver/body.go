package httpserver

import (
	"errors"
	"io"
)

// ErrBodyTooLarge is the read error of a body that exceeds the limit of LimitBody.
var ErrBodyTooLarge = errors.New("the request body is too large")

// LimitBody returns a reader that fails with ErrBodyTooLarge if body has more than limit bytes.
// The caller should then close the connection, because the rest of the body is unread.
//
// It replaces the reader of net/http, which can crash a server that was built with Go 1.26.8
// (GO-2026-6859). Unlike that reader, it has no access to the response.
func LimitBody(body io.Reader, limit int64) io.Reader {
	return &maxSizeReader{io.LimitedReader{R: body, N: limit + 1}}
}

// maxSizeReader reads one byte beyond the limit to find out whether the body ends there.
type maxSizeReader struct {
	rest io.LimitedReader
}

// Read implements io.Reader.
func (r *maxSizeReader) Read(p []byte) (int, error) {
	n, err := r.rest.Read(p)
	if r.rest.N == 0 {
		return max(n-1, 0), ErrBodyTooLarge
	}

	return n, err
}
