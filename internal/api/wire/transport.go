package wire

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"io"
	"maps"
	"net/http"
	"strconv"
	"sync"
	"time"

	"keyward/internal/api/wire/httpserver"
	"keyward/internal/base/fault"
)

// Limits of a request and of reused buffers.
const (
	maxBody     = 1 << 20
	readTimeout = 30 * time.Second // for a whole body
	maxPooled   = 64 << 10         // largest buffer that is reused, apart from buffers of size largeBody
	largeBody   = maxBody + 512    // buffer size for bodies beyond maxPooled; the extra bytes let Read reach the end of the body
)

// buffers hold bodies until they are decoded, and answers until they are sent.
var buffers = sync.Pool{New: func() any { b := make([]byte, 0, 4096); return &b }}

// largeBodies hold bodies beyond maxPooled. They are reused because unauthenticated clients may send many of them.
var largeBodies = sync.Pool{New: func() any { b := make([]byte, 0, largeBody); return &b }}

// release wipes the buffer, which may contain plaintext or a password, and makes it available again. The copies in the buffers of
// net/http stay until they are overwritten.
func release(buffer *[]byte) {
	clear(*buffer)
	*buffer = (*buffer)[:0]
	switch {
	case cap(*buffer) <= maxPooled:
		buffers.Put(buffer)
	case cap(*buffer) == largeBody:
		largeBodies.Put(buffer)
	}
}

var errTooLarge = &fault.Error{
	Code: "RequestEntityTooLargeException", Message: "The request body must not exceed 1048576 bytes.",
	Status: http.StatusRequestEntityTooLarge,
}

// errBrokenBody usually has no reader: the client went away or sent less than its Content-Length. It is not logged,
// because unauthenticated clients could fill the log with it.
var errBrokenBody = fault.New("SerializationException", "")

// readBody reads the whole body into buffer.
func (h *Handler) readBody(w http.ResponseWriter, r *http.Request, a *arrival, buffer *[]byte) error {
	if r.ContentLength > maxBody {
		return errTooLarge
	}
	if r.ContentLength == 0 {
		return nil
	}
	setReadDeadline(w, time.Now().Add(readTimeout))
	a.begin(&h.arrivals, w)
	var body io.Reader = r.Body
	if r.ContentLength < 0 {
		body = httpserver.LimitBody(body, maxBody)
	}
	err := a.read(body, r.ContentLength, buffer)
	interrupted := a.received()
	if interrupted { // that may have ended the connection's context, so later calls on it would count as left
		w.Header()["Connection"] = []string{"close"}
	}
	if err != nil {
		// Keep the deadline: the server may still read the rest of the body to discard it.
		if errors.Is(err, httpserver.ErrBodyTooLarge) {
			return errTooLarge
		}
		if interrupted {
			return errBusy
		}
		return errBrokenBody
	}
	return nil // net/http has cleared the deadline at the end of the body
}

// setReadDeadline limits reads of the connection. Test recorders do not support deadlines and never block.
func setReadDeadline(w http.ResponseWriter, t time.Time) {
	_ = http.NewResponseController(w).SetReadDeadline(t)
}

// answer is the status of a response and the code of its error.
type answer struct {
	status int
	code   string // of an error
}

// autoLength is a body size for which net/http surely sets Content-Length itself. Its buffer has 2048 bytes.
const autoLength = 1024

// KMS sends these header fields with every response, so that no cache stores a plaintext.
var (
	noStore = []string{"no-cache, no-store, must-revalidate, private"}
	expired = []string{"0"}
	noCache = []string{"no-cache"}
)

// send writes the response in one piece. Errors are ignored: the call is over, even if the client has gone.
func send(w http.ResponseWriter, x *exchange, a answer, body []byte) {
	h := w.Header()
	h["x-amzn-RequestId"] = []string{x.requestID} // AWS's spelling, not Go's
	h["Cache-Control"], h["Expires"], h["Pragma"] = noStore, expired, noCache
	x.protocol().describe(h, body, a.code)
	if x.response != nil {
		maps.Copy(h, x.response.Header)
		a.status = x.response.Status
	}
	if len(body) > autoLength {
		h["Content-Length"] = []string{strconv.Itoa(len(body))}
	}
	if a.status == http.StatusRequestEntityTooLarge {
		h["Connection"] = []string{"close"} // the rest of the body is not read
	}
	w.WriteHeader(a.status)
	_, _ = w.Write(body)
}

// newIDs returns two random UUIDs (version 4), for a request and its event.
func newIDs() (request, event string) {
	var b [32]byte
	_, _ = rand.Read(b[:]) // never fails: the program would crash
	var text [2 * uuidLength]byte
	putUUID(text[:uuidLength], b[:16])
	putUUID(text[uuidLength:], b[16:])
	both := string(text[:])
	return both[:uuidLength], both[uuidLength:]
}

const uuidLength = 36

func putUUID(out, b []byte) {
	b[6] = b[6]&0x0f | 0x40
	b[8] = b[8]&0x3f | 0x80
	hex.Encode(out[:8], b[:4])
	hex.Encode(out[9:13], b[4:6])
	hex.Encode(out[14:18], b[6:8])
	hex.Encode(out[19:23], b[8:10])
	hex.Encode(out[24:], b[10:])
	out[8], out[13], out[18], out[23] = '-', '-', '-', '-'
}
