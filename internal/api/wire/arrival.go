package wire

import (
	"io"
	"net/http"
	"sync"
	"time"

	"keyward/internal/base/fault"
)

// Limits, in bytes, of the memory for requests whose senders are not authenticated yet.
const (
	maxArriving = 8 << 20
	// arrivalSize is the estimated memory of a request without its body: connection, head, buffers and stack.
	arrivalSize = 16 << 10
)

// errBusy is AWS's throttling error. Every SDK retries after it.
var errBusy = fault.New("ThrottlingException", "Rate exceeded")

// The throttling errors of Query services (IAM API Reference, "Common Errors"; Amazon EC2 API Reference, "Error codes").
var (
	errQueryBusy = fault.New("Throttling", "Rate exceeded")
	errEC2Busy   = &fault.Error{Code: "RequestLimitExceeded", Message: "Request limit exceeded.", Status: http.StatusServiceUnavailable}
)

// The throttling errors of other services (AWS KMS Developer Guide, "Throttling AWS KMS requests"; the tagging API's model).
var (
	errKMSBusy     = fault.New(errBusy.Code, "You have exceeded the rate at which you may call KMS. Reduce the frequency of your calls.")
	errTaggingBusy = fault.New("ThrottledException", "Rate exceeded")

	errOrganizationsBusy = fault.New("TooManyRequestsException", "Rate exceeded")
)

// throttled returns the throttling error of x's service.
func (x *exchange) throttled() *fault.Error {
	switch x.service.Name() {
	case "kms":
		return errKMSBusy
	case "tagging":
		return errTaggingBusy
	case "organizations":
		return errOrganizationsBusy
	case "ec2":
		return errEC2Busy
	case "iam", "sts":
		return errQueryBusy
	default:
		return errBusy
	}
}

// arrivals bounds the memory of all requests that are being received. Beyond the bound, the request that has been
// arriving for the longest time is interrupted: a well-behaved client sends its body in milliseconds.
type arrivals struct {
	mu     sync.Mutex // guards the following fields and the fields of every arrival
	size   int        // of all arrivals that were not interrupted, in bytes
	oldest *arrival   // among those whose body is being read
	newest *arrival
}

// arrival is one request from the start of its body until its sender is authenticated.
type arrival struct {
	all          *arrivals // nil before begin
	response     http.ResponseWriter
	size         int
	reading      bool
	interrupted  bool
	older, newer *arrival
}

// begin counts the request. From now on, reads of its body may be interrupted.
func (a *arrival) begin(all *arrivals, w http.ResponseWriter) {
	all.mu.Lock()
	defer all.mu.Unlock()
	a.all, a.response, a.reading, a.older = all, w, true, all.newest
	if a.older != nil {
		a.older.newer = a
	} else {
		all.oldest = a
	}
	all.newest = a
	a.grow(arrivalSize)
}

// grow counts n more bytes of the request and interrupts the oldest requests if the total is too large. all.mu is held.
func (a *arrival) grow(n int) {
	if a.interrupted {
		return // an interrupted request releases its memory right away
	}
	a.size += n
	a.all.size += n
	for a.all.size > maxArriving && a.all.oldest != nil {
		a.all.oldest.interrupt()
	}
}

// interrupt fails the request's current and next read. all.mu is held.
func (a *arrival) interrupt() {
	a.interrupted = true
	a.uncount()
	a.leave()
	setReadDeadline(a.response, time.Unix(1, 0))
}

func (a *arrival) uncount() {
	a.all.size -= a.size
	a.size = 0
}

// leave removes a from the list of requests whose body is being read.
func (a *arrival) leave() {
	if !a.reading {
		return
	}
	a.reading = false
	if a.older != nil {
		a.older.newer = a.newer
	} else {
		a.all.oldest = a.newer
	}
	if a.newer != nil {
		a.newer.older = a.older
	} else {
		a.all.newest = a.older
	}
	a.older, a.newer = nil, nil
}

// received ends the reading of the body and reports whether it was interrupted. It cannot be interrupted later.
func (a *arrival) received() (interrupted bool) {
	a.all.mu.Lock()
	defer a.all.mu.Unlock()
	a.leave()
	return a.interrupted
}

// end stops counting the request: it was refused, or its sender is authenticated.
func (a *arrival) end() {
	if a.all == nil {
		return
	}
	a.all.mu.Lock()
	defer a.all.mu.Unlock()
	a.leave()
	a.uncount()
}

// read reads length bytes into buffer, or up to the end if length is negative. The buffer grows with the bytes
// received, not with the announced length.
func (a *arrival) read(body io.Reader, length int64, buffer *[]byte) error {
	for length < 0 || int64(len(*buffer)) < length {
		if len(*buffer) == cap(*buffer) {
			a.enlarge(buffer)
		}
		end := int64(cap(*buffer))
		if length >= 0 {
			end = min(end, length)
		}
		n, err := body.Read((*buffer)[len(*buffer):end])
		*buffer = (*buffer)[:len(*buffer)+n]
		switch {
		case err == io.EOF && int64(len(*buffer)) < length:
			return io.ErrUnexpectedEOF
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		}
	}
	return nil
}

// enlarge moves the received bytes to a larger buffer and wipes the old one.
func (a *arrival) enlarge(buffer *[]byte) {
	size := 4 * cap(*buffer)
	if size > maxPooled {
		size = largeBody
	}
	a.all.mu.Lock()
	a.grow(size - cap(*buffer))
	a.all.mu.Unlock()
	var larger []byte
	if size == largeBody {
		larger = *largeBodies.Get().(*[]byte)
	} else {
		larger = make([]byte, 0, size)
	}
	larger = append(larger, *buffer...)
	clear(*buffer)
	*buffer = larger
}
