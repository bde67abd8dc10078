package hosts

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/arn"
	"keyward/internal/base/delay"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

// Methods of requests. Their names have one meaning in all versions of the program.
const (
	methodRun           = "Run"
	methodMake          = "Make"
	methodHalt          = "Halt"
	methodDiscard       = "Discard"
	methodCertificates  = "Certificates"
	methodInitialize    = "Initialize"
	methodSetMembers    = "SetMembers"
	methodTakeOver      = "TakeOver"
	methodBackup        = "Backup"
	methodDigest        = "Digest"
	methodRemains       = "Remains"
	methodInspect       = "Inspect"     // concerns no HSM
	methodStrays        = "Strays"      // concerns no HSM
	methodDirectories   = "Directories" // concerns no HSM
	methodManifest      = "Manifest"
	methodExportKeys    = "ExportKeys"
	methodAuditLog      = "AuditLog"
	methodAcceptLoss    = "AcceptLoss"
	methodFollowClosing = "FollowClosing"
)

// making is the body of methodMake.
type making struct {
	Spec   cloudhsm.HsmSpec `json:"Machine"`
	Create hsmproto.Create
	Backup *contents
}

// exporting is the body of methodExportKeys.
type exporting struct {
	Backup contents
	Keys   hsmproto.Export
}

// contents names the contents of a backup, which the machine reads or writes in the database.
type contents struct {
	Scope   arn.Scope
	ID      string
	State   types.BackupState
	Content cloudhsm.Content
	Mode    types.ClusterMode `json:",omitempty"`
}

func contentsOf(b *cloudhsm.Backup) *contents {
	if b == nil {
		return nil
	}
	return &contents{b.Scope, b.ID, b.State, b.Content, b.Mode}
}

func (c *contents) record() *cloudhsm.Backup {
	if c == nil {
		return nil
	}
	return &cloudhsm.Backup{Scope: c.Scope, ID: c.ID, State: c.State, Content: c.Content, Mode: c.Mode}
}

// reply is the answer to a request.
type reply struct {
	Error     string          `json:",omitempty"`
	BadBackup bool            `json:",omitempty"` // Error is the Reason of a *cloudhsm.BadBackup
	Body      json.RawMessage `json:",omitempty"`
}

// errAway is returned for requests to machines that do not answer.
var errAway = errors.New("the HSM's machine does not answer")

const (
	// replyPoll is the time after which a reply is looked up without an announcement.
	replyPoll = time.Second
	// withdrawTime limits the removal of a request.
	withdrawTime = 3 * time.Second
)

// call sends a request to the machine of an HSM and waits for the reply. When it returns, the machine no longer begins the request.
func (f *Fleet) call(ctx context.Context, hsmID, method string, in, out any) error {
	v := f.view.Load()
	p, known := v.place(hsmID)
	if !known || !v.ready(p.Host) {
		return errAway
	}
	return f.callMachine(ctx, p.Host, hsmID, method, in, out)
}

// callMachine is call for a given machine. hsmID is empty if the request concerns no HSM.
func (f *Fleet) callMachine(ctx context.Context, host, hsmID, method string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	r := Request{Host: host, HsmID: hsmID, Method: method, Body: body, Recipient: f.view.Load().beats[host].node}
	if r.Recipient == "" {
		return errAway
	}
	if err := f.store.Send(ctx, &r); err != nil {
		return fmt.Errorf("sending a request to an HSM's machine: %w", err)
	}
	defer f.withdraw(ctx, r.Seq)
	answer, err := f.await(ctx, r)
	switch {
	case err != nil:
		return fmt.Errorf("waiting for an HSM's machine: %w", err)
	case answer.BadBackup:
		return &cloudhsm.BadBackup{Reason: answer.Error}
	case answer.Error != "":
		return errors.New(answer.Error)
	case out != nil:
		return json.Unmarshal(answer.Body, out)
	}
	return nil
}

// withdraw removes a request. If that fails, its machine may execute it late, which every request allows.
func (f *Fleet) withdraw(ctx context.Context, seq int64) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), withdrawTime)
	defer cancel()
	if err := f.store.Withdraw(ctx, seq); err != nil {
		f.log.Warn("withdrawing a request to an HSM's machine failed", "error", err)
	}
}

// await waits for the reply to a request while its recipient is alive. The HSM can be made elsewhere only after that.
func (f *Fleet) await(ctx context.Context, r Request) (answer reply, err error) {
	arrived := f.replies.expect(r.Seq)
	defer f.replies.forget(r.Seq)
	timer := time.NewTicker(replyPoll)
	defer timer.Stop()
	for {
		text, err := f.store.Reply(ctx, r)
		if err != nil {
			return answer, err
		}
		if text != nil {
			err := json.Unmarshal(text, &answer)
			return answer, err
		}
		if v := f.view.Load(); !v.ready(r.Host) || v.beats[r.Host].node != r.Recipient {
			return answer, errAway
		}
		select {
		case <-arrived:
		case <-timer.C:
		case <-ctx.Done():
			return answer, ctx.Err()
		}
	}
}

// replies wakes the calls that wait for replies.
type replies struct {
	mu      sync.Mutex
	waiting map[string]chan struct{} // by reference
}

func (r *replies) expect(seq int64) <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.waiting == nil {
		r.waiting = make(map[string]chan struct{})
	}
	c := make(chan struct{}, 1)
	r.waiting[ReplyRef+strconv.FormatInt(seq, 10)] = c
	return c
}

func (r *replies) forget(seq int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.waiting, ReplyRef+strconv.FormatInt(seq, 10))
}

func (r *replies) wake(ref string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c := r.waiting[ref]; c != nil {
		delay.Wake(c)
	}
}

func (r *replies) wakeAll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.waiting {
		delay.Wake(c)
	}
}
