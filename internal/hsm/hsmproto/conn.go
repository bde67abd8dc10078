package hsmproto

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"sync"
)

// readBuffer is the size of one read in bytes: a TLS record full of small replies.
const readBuffer = 16 << 10

// directWrite is the size in bytes of a request that fits into the empty buffer of any socket.
const directWrite = 2 << 10

// ErrClosed is the cause of calls that failed because of Close.
var ErrClosed = errors.New("hsmproto: connection closed")

// LostError is returned by Call if the connection broke before the reply arrived. The HSM may have executed the
// request.
type LostError struct{ Cause error }

func (e *LostError) Error() string { return "hsmproto: connection lost: " + e.Cause.Error() }

// Unwrap returns the cause.
func (e *LostError) Unwrap() error { return e.Cause }

// Conn is the client side of a connection. Any number of calls may be in progress. Frames of concurrent calls are sent
// in one write, which keeps calls cheap under load.
type Conn struct {
	net  net.Conn
	done chan struct{} // closed when the connection ends
	wake chan struct{} // capacity 1; signals that pending is not empty

	writing sync.Mutex // held during a write; guards spare
	spare   []byte     // the next pending

	mu      sync.Mutex // guards the fields below
	open    int        // requests without a reply, also those whose callers have given up
	alone   bool       // the last request was the only open one
	err     error      // why the connection ended
	next    uint64
	calls   map[uint64]chan Frame
	pending []byte // frames not yet written to the network
}

// NewConn takes ownership of c, whose TLS handshake is complete.
func NewConn(c net.Conn) *Conn {
	conn := &Conn{
		net:   c,
		done:  make(chan struct{}),
		wake:  make(chan struct{}, 1),
		calls: make(map[uint64]chan Frame),
	}
	go conn.read()
	go conn.write()
	return conn
}

// Call sends in as the body of op and decodes the reply into out; if out is nil, it ignores the reply's body. It
// returns *Error if the HSM refused the request, *LostError if the connection broke, and ctx's error if ctx ended. In
// the last two cases the HSM may have executed the request.
func (c *Conn) Call(ctx context.Context, op Op, in, out any) error {
	if _, cheap := in.(body); !cheap { // encode outside the lock, because reflection is slow
		encoded, err := Marshal(in)
		if err != nil {
			return fmt.Errorf("hsmproto: encoding request %d: %w", op, err)
		}
		in = encodedBody(encoded)
	}
	reply, number, err := c.send(op, in)
	if err != nil {
		return err
	}
	select {
	case f := <-reply:
		return decodeReply(f, out)
	case <-c.done:
		// The reply may have been delivered just before the connection ended.
		select {
		case f := <-reply:
			return decodeReply(f, out)
		default:
			return &LostError{c.Err()}
		}
	case <-ctx.Done():
		c.mu.Lock()
		delete(c.calls, number)
		c.mu.Unlock()
		return ctx.Err()
	}
}

type encodedBody []byte

func (b encodedBody) appendBody(buf []byte) []byte { return append(buf, b...) }

// send queues a request. If calls come one at a time, it writes the request itself, which saves waking the writer. That cannot block, because
// the HSM has read all earlier ones.
func (c *Conn) send(op Op, message any) (<-chan Frame, uint64, error) {
	c.mu.Lock()
	if c.err != nil {
		defer c.mu.Unlock()
		return nil, 0, &LostError{c.err}
	}
	c.next++
	number, reply := c.next, make(chan Frame, 1)
	pending, err := AppendMessage(c.pending, number, op, message)
	if err != nil {
		c.mu.Unlock()
		return nil, 0, err
	}
	c.pending, c.calls[number] = pending, reply
	c.open++
	wasAlone := c.alone
	if c.alone = c.open == 1; c.alone && wasAlone && len(pending) <= directWrite && c.writing.TryLock() {
		c.flushAndUnlock()
		return reply, number, nil
	}
	c.mu.Unlock()
	select {
	case c.wake <- struct{}{}:
	default:
	}
	return reply, number, nil
}

// flushAndUnlock writes the pending frames. The caller has locked c.writing and c.mu.
func (c *Conn) flushAndUnlock() {
	defer c.writing.Unlock()
	batch := c.pending
	c.pending, c.spare = c.spare[:0], batch
	c.mu.Unlock()
	if len(batch) == 0 {
		return
	}
	if _, err := c.net.Write(batch); err != nil {
		c.end(err)
	}
}

func decodeReply(f Frame, out any) error {
	switch f.Op {
	case KindOK:
		if out == nil {
			return nil
		}
		if err := decodeBody(f.Body, out); err != nil {
			return fmt.Errorf("hsmproto: decoding a reply: %w", err)
		}
		return nil
	case KindError:
		refusal := new(Error)
		if err := Unmarshal(f.Body, refusal); err != nil {
			return fmt.Errorf("hsmproto: decoding a refusal: %w", err)
		}
		return refusal
	default:
		return fmt.Errorf("hsmproto: reply of unknown kind %#x", f.Op)
	}
}

// decodeBody decodes a reply. out may keep parts of data, because every frame has its own memory.
func decodeBody(data []byte, out any) error {
	if reply, ok := out.(*CryptReply); ok {
		return reply.Decode(data)
	}
	return Unmarshal(data, out)
}

// read passes replies to their callers until the connection ends.
func (c *Conn) read() {
	in := bufio.NewReaderSize(c.net, readBuffer)
	for {
		f, err := ReadFrame(in)
		if err != nil {
			c.end(err)
			return
		}
		c.mu.Lock()
		reply := c.calls[f.Call]
		delete(c.calls, f.Call)
		c.open--
		c.mu.Unlock()
		if reply != nil { // nil if the caller has given up
			reply <- f
		}
	}
}

// write sends all pending frames at once, whenever there are any.
func (c *Conn) write() {
	for {
		select {
		case <-c.wake:
		case <-c.done:
			return
		}
		runtime.Gosched() // callers that are ready to send can add their frames
		c.writing.Lock()
		c.mu.Lock()
		c.flushAndUnlock()
	}
}

func (c *Conn) end(cause error) {
	c.mu.Lock()
	first := c.err == nil
	if first {
		c.err = cause
	}
	c.mu.Unlock()
	if !first {
		return
	}
	close(c.done)
	// Close after done, because TLS may wait seconds for a peer that hangs. Callers can try another HSM meanwhile.
	_ = c.net.Close() // c.err already has the reason why the connection ended
}

// Done is closed when the connection ends.
func (c *Conn) Done() <-chan struct{} { return c.done }

// Err returns why the connection ended, or nil while it is open.
func (c *Conn) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Close ends the connection. Calls in progress return a LostError.
func (c *Conn) Close() { c.end(ErrClosed) }
