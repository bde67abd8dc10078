// Package rpc serves the protocols in which PKCS #11 libraries forward calls to another process. That of keyward's library is in library.go.
// That of p11-kit's is defined by its source (p11-kit, rpc-message.h, rpc-message.c and rpc-transport.c). functions.go has the calls of
// both, formats.go the encodings that depend on a type.
//
// p11-kit sends one byte with its version, and gets the smaller of this and newestVersion. Then both send frames: a header of three
// numbers (code of the call, length of options, length of the body) and a body with the function's code, the types of its arguments and
// the arguments. Answers may come in any order, so calls run at the same time.
package rpc

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"sync"

	"golang.org/x/sync/semaphore"

	"keyward/internal/pkcs11/ck"
)

const (
	newestVersion = 2
	headerSize    = 12

	// maxBody is the maximum size of a request in bytes. Programs that hash a file may send all of it in one call.
	maxBody = 16 << 20
	// maxInProgress is the maximum size of all requests in progress. Further requests wait.
	maxInProgress = 64 << 20
	callOverhead  = 16 << 10 // what a call needs in addition to its body
)

// Module executes calls, also several at a time.
type Module interface {
	// Call executes a function. An error that is no ck.Error becomes CKR_GENERAL_ERROR. Slices in the call are only valid until Call returns.
	Call(ctx context.Context, call *Call) (Reply, error)
	// Failed is called after each call that fails.
	Failed(function string, err error)
	// Save returns the sessions and logins for Resume in another process, or nil if they have not changed since the last call.
	Save() []byte
	// Resume continues with the state of another process, or begins if it is empty. It comes before all calls. It calls ready when Save
	// has a state, and before it waits for HSMs.
	Resume(ctx context.Context, state []byte, ready func())
}

type server struct {
	module  Module
	version byte
	in      *bufio.Reader
	calls   sync.WaitGroup
	idle    chan func() // received by the goroutines of finished calls
	room    *semaphore.Weighted

	writing sync.Mutex // guards out
	out     io.Writer
}

// Serve answers requests until the client calls C_Finalize or its stream ends. Malformed requests are answered with an error.
func Serve(ctx context.Context, in io.Reader, out io.Writer, module Module) error {
	ctx, cancel := context.WithCancel(ctx)
	s := &server{module: module, in: bufio.NewReader(in), out: out, room: semaphore.NewWeighted(maxInProgress)}
	s.idle = make(chan func())
	defer s.calls.Wait()
	defer cancel() // the results of calls in progress are not needed
	var err error
	s.version, err = s.in.ReadByte()
	if err != nil {
		return endOf(err)
	}
	if err := s.greet(ctx); err != nil {
		return endOf(fmt.Errorf("greeting the client: %w", err))
	}
	for {
		finished, err := s.next(ctx)
		if finished || err != nil {
			return endOf(err)
		}
	}
}

func (s *server) ownLibrary() bool { return s.version == libraryVersion }

// greet answers the client's version. keyward's library then sends its state.
func (s *server) greet(ctx context.Context) error {
	if !s.ownLibrary() {
		_, err := s.out.Write([]byte{min(s.version, newestVersion)})
		return err
	}
	if _, err := s.out.Write([]byte{libraryVersion}); err != nil {
		return err
	}
	_, size, err := s.header()
	if err != nil {
		return err
	}
	state, err := s.body(min(size, maxBody))
	if err != nil {
		return err
	}
	defer clear(state)
	if _, err := s.out.Write(finish(stateID, appendLayouts(newFrame()))); err != nil {
		return err
	}
	s.module.Resume(ctx, state, func() { err = s.write(nil) })
	return errors.Join(err, s.write(nil))
}

// header reads a frame up to its body.
func (s *server) header() (id, size uint32, _ error) {
	var header [headerSize]byte
	if _, err := io.ReadFull(s.in, header[:]); err != nil {
		return 0, 0, err
	}
	_, err := io.CopyN(io.Discard, s.in, int64(binary.BigEndian.Uint32(header[4:]))) // options
	return binary.BigEndian.Uint32(header[:]), binary.BigEndian.Uint32(header[8:]), err
}

func (s *server) body(size uint32) ([]byte, error) {
	body := make([]byte, size)
	_, err := io.ReadFull(s.in, body)
	return body, err
}

// endOf returns nil if the client has ended.
func endOf(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// next reads a request and starts its execution. It returns true after C_Finalize.
func (s *server) next(ctx context.Context) (finished bool, _ error) {
	id, size, err := s.header()
	if err != nil {
		return false, err
	}
	var excess int64
	if size > maxBody {
		size, excess = callOverhead, int64(size-callOverhead) // the beginning has the function and the session
	}
	cost := int64(size) + callOverhead
	if err := s.room.Acquire(ctx, cost); err != nil {
		return false, err
	}
	body, err := s.body(size)
	if err != nil {
		return false, err
	}
	if _, err := io.CopyN(io.Discard, s.in, excess); err != nil {
		return false, err
	}
	call, code, invalid := s.parse(body)
	if excess > 0 {
		invalid = ck.CKR_DATA_LEN_RANGE
	}
	if invalid == nil && call.Function == "C_Finalize" {
		return true, s.execute(ctx, id, code, call)
	}
	s.start(ctx, func() { // if the client has ended, the reader notices it, too
		defer s.room.Release(cost)
		defer clear(body) // may have a PIN
		if invalid != nil {
			s.cancel(ctx, call)
			_ = s.refuse(id, call, s.firstError(ctx, call, invalid))
			return
		}
		_ = s.execute(ctx, id, code, call)
	})
	return false, nil
}

// start runs a call concurrently. It prefers an idle goroutine, because a new one must first grow its stack.
func (s *server) start(ctx context.Context, call func()) {
	select {
	case s.idle <- call:
		return
	default:
	}

	s.calls.Go(func() {
		for {
			call()
			call = nil // releases the request

			select {
			case call = <-s.idle:
			case <-ctx.Done():
				return
			}
		}
	})
}

func (s *server) parse(body []byte) (_ *Call, code uint32, _ error) {
	if s.ownLibrary() {
		call, err := parseOwn(body)
		return call, 0, err
	}
	return parse(body, s.version)
}

// cancel ends the operation of a call with invalid arguments, as any other error does.
func (s *server) cancel(ctx context.Context, call *Call) {
	init := strings.TrimSuffix(strings.TrimSuffix(call.Function, "Update"), "Final") + "Init"
	if _, exists := codes[init]; exists && len(call.Numbers) > 0 && init != "C_FindObjectsInit" {
		_, _ = s.run(ctx, codes[init], &Call{Function: init, Numbers: []uint64{call.Numbers[0], 0}}) // the call fails anyway
	}
}

// firstError returns the error of a call with invalid arguments. An invalid session comes before an unknown mechanism (PKCS #11 2.40,
// section 5.1.7).
func (s *server) firstError(ctx context.Context, call *Call, invalid error) error {
	if !errors.Is(invalid, ck.CKR_MECHANISM_INVALID) {
		return invalid
	}
	const check = "C_GetSessionInfo"
	_, err := s.run(ctx, codes[check], &Call{Function: check, Numbers: call.Numbers[:1]})
	return cmp.Or(err, invalid)
}

// execute executes a call and answers it.
func (s *server) execute(ctx context.Context, id, code uint32, call *Call) error {
	frame, err := s.run(ctx, code, call)
	if err != nil {
		return s.refuse(id, call, err)
	}
	return s.write(finish(id, frame))
}

// run turns a panic into an error, because the application's session keys and operations would end with this process.
func (s *server) run(ctx context.Context, code uint32, call *Call) (frame []byte, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			frame, err = nil, NewPanicError(cause)
		}
	}()
	reply, err := s.module.Call(ctx, call)
	switch {
	case err != nil:
		return nil, err
	case s.ownLibrary():
		return appendOwnReply(newFrame(), call, reply), nil
	}
	return appendReply(newFrame(), code, reply), nil
}

// refuse answers a call with a return code.
func (s *server) refuse(id uint32, call *Call, err error) error {
	s.module.Failed(call.Function, err)
	code, ok := errors.AsType[ck.Error](err)
	if !ok {
		code = ck.CKR_GENERAL_ERROR
	}
	if s.ownLibrary() {
		return s.write(finish(id, native.AppendUint64(newFrame(), uint64(code))))
	}
	return s.write(finish(id, appendReply(newFrame(), errorCall, Reply{uint64(code)})))
}

// newFrame returns room for a header, to which the caller appends a body.
func newFrame() []byte { return make([]byte, headerSize, 256) }

// finish fills in a frame's header.
func finish(id uint32, frame []byte) []byte {
	binary.BigEndian.PutUint32(frame, id)
	binary.BigEndian.PutUint32(frame[8:], uint32(len(frame)-headerSize))
	return frame
}

// write sends a frame in one piece. keyward's library first gets the state, so the program never learns of a session that the state lacks.
func (s *server) write(frame []byte) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.ownLibrary() {
		if state := s.module.Save(); state != nil {
			first := finish(stateID, append(newFrame(), state...))
			_, err := s.out.Write(first)
			clear(state)
			clear(first)
			if err != nil {
				return err
			}
		}
	}
	if frame == nil {
		return nil
	}
	_, err := s.out.Write(frame)
	return err
}

// NewPanicError describes a panic without any data: it names the place, and the cause only if the runtime wrote it.
func NewPanicError(cause any) error {
	pcs := make([]uintptr, 16)
	frames := runtime.CallersFrames(pcs[:runtime.Callers(3, pcs)])
	frame, more := frames.Next()
	for more && bytes.HasPrefix([]byte(frame.Function), []byte("runtime.")) {
		frame, more = frames.Next()
	}
	text := "panic"
	if known, ok := cause.(runtime.Error); ok {
		text = known.Error()
	}
	return fmt.Errorf("%s in %s, line %d", text, frame.Function, frame.Line)
}
