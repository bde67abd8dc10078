package trail

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/smithy-go"

	"keyward/internal/base/delay"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/command/trail/checkpoint"
	"keyward/internal/installation"
	"keyward/internal/operator"
	"keyward/internal/services/cloudtrail"
)

// trailFollow is `keyward admin trail follow`.
type trailFollow struct {
	Position string `help:"Save the read position in this file, and resume from it after a restart." absent:"not saved" placeholder:"FILE"`
	Name     string `help:"The name under which the server tracks this exporter's progress. Requires --position." absent:"the host name and the position file's path" placeholder:"NAME"`
	Start    string `help:"Where to start reading if no position has been saved: now, oldest, or a time such as 2026-01-02T15:04:05Z." default:"now" placeholder:"WHERE"`
	Once     bool   `help:"Exit after the newest event, or at the first error."`
	AsOwner  bool   `help:"Authenticate with a seal (such as the key file that unlocks the root key) instead of an access key. You must run the command as the operating system user that runs the server."`

	Output     string  `help:"Append to this file, and reopen it after log rotation." absent:"standard output" placeholder:"FILE"`
	KeepFreeMB *uint32 `name:"keep-free-mb" help:"Pause the export when free space on the output file's disk would fall below this amount." absent:"depends on the sizes of the disk and the database" placeholder:"MB"`
	Database   string  `help:"The PostgreSQL database of a multi-node installation. Applies only to --as-owner." placeholder:"URL"`
	cli.DatabaseEnvFlag
	target.InstallationFlags
	target.SealFlags
}

// Needs implements target.Command.
func (*trailFollow) Needs() target.Needs { return target.Needs{} }

// Help implements kong.HelpProvider.
func (*trailFollow) Help() string {
	return "Prints events from all accounts and Regions in CloudTrail format, with at-least-once delivery. Requires " +
		"the keyward:ReadTrail permission."
}

const (
	// followEvery is the least time between two calls of a reader that has caught up. Each call is an event, too.
	followEvery = time.Second
	// followWait is the longest time that the server waits for events. Load balancers often end a request after 30 seconds.
	followWait = 20 * time.Second
	// An answer may take between leastPatience and mostPatience longer than the server was asked to wait.
	leastPatience, mostPatience = 2 * time.Second, 30 * time.Second
	// remindEvery is the time between two reports of the same failure.
	remindEvery = time.Minute
)

// oldest is ReadTrailInput.Since for the oldest event.
var oldest = time.Unix(0, 0)

// Run prints records until ctx ends.
func (c *trailFollow) Run(ctx context.Context, env target.Env) (err error) {
	since, err := c.since()
	if err != nil {
		return err
	}
	if c.Database != "" && !c.AsOwner {
		return cli.Hinted(errors.New("--database is only used to authenticate with a seal"), "add --as-owner")
	}
	f := follower{trailFollow: c, env: env, patience: mostPatience}
	if f.exporter, err = c.exporterName(); err != nil {
		return err
	}
	if err := f.start(ctx); err != nil {
		return err
	}
	out, err := checkpoint.Open(env.Stdout, c.Position)
	if errors.Is(err, checkpoint.ErrInUse) {
		return cli.Hinted(err, "use a separate --position FILE for each exporter")
	}
	if err != nil {
		return cli.Hinted(err, "specify a file in a directory that you can write to, with --position FILE")
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	if c.Output != "" {
		if err := out.AppendTo(c.Output); err != nil {
			return cli.Hinted(fmt.Errorf("opening the output: %w", err), "specify a writable file with --output FILE")
		}
	}
	return f.follow(ctx, out, since)
}

// start connects, with a new session for --as-owner.
func (f *follower) start(ctx context.Context) error {
	if f.AsOwner {
		if f.Database == "" {
			f.Data = f.Dir(f.env) // the directory and the endpoint must belong to the same installation
		}
		f.owner = target.OwnerCredentials(installation.Config{
			Data:       f.Data,
			Database:   f.Database,
			SealConfig: f.SealConfig(),
			Log:        slog.New(slog.DiscardHandler),
			Progress:   cli.CommandProgress(f.env.Stderr).Begin,
		})
		if _, err := f.owner.Retrieve(ctx); err != nil {
			return fmt.Errorf("opening a session with the seal: %w", err)
		}
	}
	return f.reconnect(ctx)
}

// reconnect keeps the earlier connection if it fails.
func (f *follower) reconnect(ctx context.Context) error {
	i, err := f.Connect(ctx, f.env)
	if err != nil {
		return err
	}
	if f.owner != nil {
		i.SignWith(f.owner)
	}
	if i.NoKey == nil {
		f.connection = i
	}
	return i.NoKey
}

// since returns ReadTrailInput.Since for --start.
func (c *trailFollow) since() (*time.Time, error) {
	switch c.Start {
	case "now":
		return nil, nil
	case "oldest":
		return &oldest, nil
	}
	t, err := time.Parse(time.RFC3339, c.Start)
	if err != nil {
		return nil, fmt.Errorf("--start is %q, but must be now, oldest, or a time such as 2026-01-02T15:04:05Z", c.Start)
	}
	return &t, nil
}

// exporterName returns ReadTrailInput.Exporter. No event needs to wait for a reader that cannot resume.
func (c *trailFollow) exporterName() (*string, error) {
	switch {
	case c.Position == "" && c.Name != "":
		return nil, cli.Hinted(errors.New("--name is only used by an exporter that saves its position"),
			"add --position FILE")
	case c.Position == "":
		return nil, nil
	case c.Name != "":
		return &c.Name, nil
	}

	host, hostErr := os.Hostname()
	path, pathErr := filepath.Abs(c.Position)
	if err := errors.Join(hostErr, pathErr); err != nil {
		return nil, cli.Hinted(fmt.Errorf("choosing the exporter's name: %w", err), "specify one with --name NAME")
	}
	return new(strings.ToValidUTF8(host+":"+path, "?")), nil
}

// follower is a running trailFollow.
type follower struct {
	*trailFollow
	env        target.Env
	connection *target.Connection
	owner      *installation.OwnerCredentials // for --as-owner
	exporter   *string                        // nil without --position
	answered   bool                           // a call has succeeded
	patience   time.Duration                  // for the next answer
}

// follow prints pages. It lets the server wait only as long as there has been no news: a long wait saves events of ReadTrail, but cannot be
// told from a node that hangs.
func (f *follower) follow(ctx context.Context, out *checkpoint.Writer, since *time.Time) error {
	in := operator.ReadTrailInput{Since: since}
	if position, stored := out.Position(); stored {
		in = operator.ReadTrailInput{Position: &position}
	}
	for news, wait := time.Now(), time.Duration(0); ; {
		began := time.Now()
		page, err := f.read(ctx, in, wait)
		if errors.Is(err, errDiverged) {
			page, err = f.rewind(ctx, out, since)
		}
		if err == nil {
			err = f.print(ctx, out, page)
		}
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return err
		case f.Once && !*page.More:
			f.confirm(ctx, page.Position)
			return nil
		case *page.More || operator.HasNews(page.Records):
			news = time.Now()
		}
		in, wait = operator.ReadTrailInput{Position: page.Position}, min(time.Since(news), followWait).Truncate(time.Second)
		if !*page.More && !delay.Sleep(ctx, followEvery-time.Since(began)) {
			return nil
		}
	}
}

// confirm tells the server that the last page is saved. The next run would do that too.
func (f *follower) confirm(ctx context.Context, position *string) {
	if f.exporter == nil {
		return
	}
	if _, err := f.call(ctx, operator.ReadTrailInput{Position: position}, 0); err != nil {
		f.note("warning: the events are exported, but reporting that to the server failed: " + err.Error())
	}
}

var errDiverged = errors.New("the saved position does not match the audit log")

// rewind returns the page after the newest earlier position that the trail still has. Without one, it returns the first page since the time
// of --start, or the oldest page.
func (f *follower) rewind(ctx context.Context, out *checkpoint.Writer, since *time.Time) (*operator.ReadTrailOutput, error) {
	f.note("warning: The audit log no longer contains the last exported events. The database was restored, lost " +
		"changes in a failover, or belongs to another installation.")
	for position, ok := out.Back(); ok; position, ok = out.Back() {
		if !cloudtrail.IsPosition(position) {
			continue
		}
		page, err := f.read(ctx, operator.ReadTrailInput{Position: &position}, 0)
		if err == nil {
			f.note("resuming from an earlier position in the audit log; some events may be printed again")
		}
		if !errors.Is(err, errDiverged) {
			return page, err
		}
	}
	since, where := cmp.Or(since, &oldest), "the oldest event"
	if since.After(oldest) {
		where = f.Start
	}
	f.note("resuming from " + where + ", because no saved position matches the audit log; events may be printed again")
	return f.read(ctx, operator.ReadTrailInput{Since: since}, 0)
}

var (
	errHangs   = errors.New("the endpoint did not respond in time")
	errRenewal = errors.New("renewing the session with the seal")
)

// call calls ReadTrail once. Patience is short while answers are quick, so that another node soon replaces one that hangs. It grows with
// slow answers and failures, so that a slow installation can be read, too.
func (f *follower) call(ctx context.Context, in operator.ReadTrailInput, wait time.Duration) (*operator.ReadTrailOutput, error) {
	// Opening the seal may take longer than the request is allowed to.
	if owner, ok := f.connection.Config.Credentials.(*installation.OwnerCredentials); ok {
		if _, err := owner.Retrieve(ctx); err != nil {
			return nil, fmt.Errorf("%w: %w", errRenewal, err)
		}
	}

	due := time.Now().Add(wait)
	ctx, cancel := context.WithDeadline(ctx, due.Add(f.patience))
	defer cancel()
	var page operator.ReadTrailOutput
	in.Exporter = f.exporter
	in.WaitSeconds = aws.Int64(int64(wait.Seconds()))
	err := f.connection.Call(ctx, "ReadTrail", &in, &page)
	if err == nil && !f.Once {
		f.patience = leastPatience
	}
	f.patience = max(f.patience, min(3*time.Since(due), mostPatience))
	incomplete := page.Position == nil || page.More == nil
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return nil, errHangs
	case err == nil && incomplete:
		return nil, errors.New("the endpoint is not a keyward server: its response has no position")
	}
	return &page, err
}

// read calls ReadTrail until it succeeds or another try cannot help. It reports an outage while it lasts, and its end.
func (f *follower) read(ctx context.Context, in operator.ReadTrailInput, wait time.Duration) (*operator.ReadTrailOutput, error) {
	pause := delay.Backoff{First: 100 * time.Millisecond, Max: 2 * time.Second}
	for reported := map[string]time.Time{}; ; wait = 0 {
		page, err := f.call(ctx, in, wait)
		if err == nil {
			f.answered = true
			if len(reported) > 0 {
				f.note("resumed reading the audit log")
			}
			return page, nil
		}
		if errors.Is(err, errRenewal) && !target.IsOutage(err) { // a restart picks up a changed seal
			return nil, err
		}
		var code string
		if refused, ok := errors.AsType[smithy.APIError](err); ok {
			code = refused.ErrorCode()
		} else if errors.Is(err, errHangs) {
			code = "timeout"
		}
		if code == cloudtrail.InvalidPosition && cloudtrail.IsPosition(aws.ToString(in.Position)) {
			return nil, errDiverged
		}
		if ctx.Err() != nil || f.isFinal(code) {
			return nil, f.explain(code, err)
		}
		if time.Since(reported[code]) >= remindEvery {
			reported[code] = time.Now()
			f.note("cannot read the audit log, and will retry from the same position: " + err.Error())
		}
		if !pause.Sleep(ctx) {
			return nil, ctx.Err()
		}
		// A new connection may lead to another node, and after a restart DIR/env may name another port.
		_ = f.reconnect(ctx)
		if f.AsOwner { // this host may not know the private CA of its own server
			_ = f.connection.TrustServed(err) // the warning would repeat the note above
		}
	}
}

// isFinal reports whether a failure ends the command. During an upgrade, some nodes lack the operation.
// A signature that was accepted before may be refused by one node whose clock is wrong.
func (f *follower) isFinal(code string) bool {
	switch code {
	case cloudtrail.InvalidPosition, "ValidationException", "AccessDeniedException", "UnrecognizedClientException", "ExpiredTokenException":
		return true
	case "InvalidSignatureException":
		return f.Once || !f.answered
	default:
		return f.Once
	}
}

func (f *follower) explain(code string, err error) error {
	err = f.connection.Explain("reading the audit log", "ReadTrail", err)
	if code != cloudtrail.InvalidPosition && code != "ValidationException" {
		return err
	}
	hint := "start again with --start oldest, or with --start TIME for the time of the last event that was printed"
	if f.Position != "" {
		hint = terminal.Command("rm", f.Position) + ", and " + hint
	}
	return cli.Hinted(err, hint)
}

// print writes a page, and stores its position.
func (f *follower) print(ctx context.Context, out *checkpoint.Writer, page *operator.ReadTrailOutput) error {
	for _, notice := range page.Notices {
		f.note("warning: " + notice)
	}
	for i, record := range page.Records {
		page.Records[i] = terminal.JSON(record)
	}
	if err := f.awaitSpace(ctx, out, page.Records); err != nil {
		return err
	}
	return out.Write(ctx, page.Records, *page.Position)
}

func (f *follower) note(text string) {
	_, _ = fmt.Fprintf(f.env.Stderr, "keyward: %s\n", terminal.Visible(text))
}
