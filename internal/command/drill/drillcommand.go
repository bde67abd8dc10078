package drill

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/base/durable"
	"keyward/internal/base/servicedir"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/daemon"
	"keyward/internal/command/target"
	"keyward/internal/hsm/clusterconfig"
	"keyward/internal/operator"
)

// Command is `keyward drill …`.
type Command struct {
	List  drillList  `cmd:"" help:"List the failure scenarios and their runbooks."`
	Start drillStart `cmd:"" help:"Break the key store and print the resulting alert, without revealing the cause. Requires \"keyward dev --key-store\" or \"keyward up --dev\"."`
	Hint  drillHint  `cmd:"" help:"Show the next hint about the cause."`
	Check drillCheck `cmd:"" help:"Check your repair and print how long it took."`
	Stop  drillStop  `cmd:"" help:"End the drill: repair the key store and print the repair commands."`
}

type drillList struct {
	target.NoDiscovery
	cli.JSONFlag
}

type drillStart struct {
	target.NoDiscovery
	Situation string  `arg:"" optional:"" help:"A scenario from \"drill list\", or a connection error code such as USER_LOCKED_OUT."`
	Surprise  bool    `help:"Choose one or two scenarios at random."`
	Seed      *uint64 `help:"The random seed for --surprise. The same seed chooses the same scenarios." placeholder:"N"`
	Load      bool    `help:"Keep the key store under load until the drill ends."`
	target.InstallationFlags
}

type drillHint struct {
	target.NoDiscovery
	target.InstallationFlags
}

type drillCheck struct {
	target.NoDiscovery
	JSON string `name:"json" help:"Append the result to this file as a line of JSON." placeholder:"FILE"`
	target.InstallationFlags
}

type drillStop struct {
	target.NoDiscovery
	JSON string `name:"json" help:"Append the result to this file as a line of JSON." placeholder:"FILE"`
	target.InstallationFlags
}

// Run prints a line for each situation.
func (drillList) Run(env target.Env) error {
	table := tabwriter.NewWriter(env.Stdout, 0, 0, 2, ' ', 0)
	var situations []cli.Object
	for _, s := range slices.Concat(Situations, External) {
		file, _, _ := strings.Cut(s.Page, "#")
		situations = append(situations, cli.Object{"name": s.Name, "runbook": file, "manual": s.Page})
		_, _ = fmt.Fprintf(table, "%s\t%s\n", s.Name, s.Page) // Flush returns the error
	}
	env.Record(cli.Object{"situations": situations})
	return table.Flush()
}

// drillClients is the number of clients of --load.
const drillClients = 8

// Run breaks the key store.
func (c *drillStart) Run(ctx context.Context, env target.Env) error {
	situations, err := c.choose()
	if err != nil {
		return err
	}
	d, err := openDrill(ctx, c.InstallationFlags, env, "", nil)
	if err != nil {
		return err
	}
	defer d.close()
	if d.exercise != nil {
		return cli.Hinted(errors.New("a drill is in progress"), d.command("stop"))
	}
	if err := d.requireRehearsal(ctx); err != nil {
		return err
	}
	if err := d.warnOfSharedACL(ctx, env, situations); err != nil {
		return err
	}

	d.exercise = &Exercise{Seed: c.Seed}
	for _, s := range situations {
		d.exercise.Situations = append(d.exercise.Situations, s.Name)
	}
	progress := cli.CommandProgress(env.Stderr)
	progress.Begin("preparing the drill", 0)
	err = d.begin(ctx, situations, c.Load)
	progress.Begin("", 0)
	if err != nil {
		return err
	}
	return d.page(env, situations, c.Load)
}

// warnOfSharedACL lists the other key stores that the drill is about to disrupt.
func (d *drillSession) warnOfSharedACL(ctx context.Context, env target.Env, situations []*Situation) error {
	names, err := d.site.AffectedStores(ctx, situations...)
	if err != nil {
		return d.explain(err)
	}

	if len(names) > 0 {
		_, _ = fmt.Fprintf(env.Stderr, "warning: this drill also disrupts key stores that share the network ACL: %s\n",
			terminal.Visible(strings.Join(names, ", ")))
	}
	return nil
}

// choose returns the situations to cause.
func (c *drillStart) choose() ([]*Situation, error) {
	switch {
	case c.Surprise == (c.Situation != ""):
		return nil, cli.Hinted(errors.New("specify a scenario, or use --surprise to choose one at random"), "keyward drill list")
	case !c.Surprise && c.Seed != nil:
		return nil, cli.Hinted(errors.New("--seed requires --surprise"), "keyward drill start --surprise --seed "+fmt.Sprint(*c.Seed))
	case !c.Surprise:
		s, err := Find(c.Situation)
		if err != nil {
			return nil, cli.Hinted(err, "keyward drill list")
		}
		return []*Situation{s}, nil
	case c.Seed == nil:
		c.Seed = aws.Uint64(uint64(rand.Uint32()))
	}
	return Surprise(*c.Seed), nil
}

// drillSession is one command's access to the installation and to the exercise in progress.
type drillSession struct {
	*target.Connection
	site     *Site
	exercise *Exercise // nil if no drill is in progress
	unlock   func() error
}

const newRehearsal = "practice on a new installation: keyward dev --key-store --listen 127.0.0.1:0"

// openDrill opens the installation with its administrator's key, whatever the shell has. report receives commands; see drill.Config.
func openDrill(ctx context.Context, f target.InstallationFlags, env target.Env, resultFile string,
	report func(command string),
) (_ *drillSession, err error) {
	dir, err := filepath.Abs(f.Dir(env))
	if err != nil {
		return nil, err
	}
	i, err := target.InstallationFlags{Data: dir}.Open(ctx, env)
	if errors.Is(err, os.ErrNotExist) {
		return nil, cli.Hinted(fmt.Errorf("%s is not a keyward data directory; drills require the variables of a running "+
			"keyward dev or keyward up, and do not support keyward serve nodes", dir), newRehearsal)
	}
	if err != nil {
		return nil, err
	}
	if err := guardDrill(env.Env, dir, resultFile); err != nil {
		return nil, err
	}
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	d := &drillSession{Connection: i}
	if d.unlock, err = Lock(dir); err != nil {
		return nil, err
	}
	d.exercise, err = Load(dir)
	if err == nil {
		d.site, err = Open(Config{AWS: i.Config, Data: dir, Program: program, Report: report})
	}
	if err != nil {
		return nil, errors.Join(err, d.unlock())
	}
	if d.exercise != nil {
		d.site.Before = d.exercise.Before
	}
	return d, nil
}

func (d *drillSession) close() { _ = d.unlock() } // the kernel unlocks when the process ends

// command returns a command line for this installation.
func (d *drillSession) command(name string) string {
	return terminal.Commandf("keyward drill %s --data %s", terminal.Shell(name), d.Dir)
}

// clock returns the installation's clock. It fails with a hint if the installation is not running.
func (d *drillSession) clock(ctx context.Context) (clock operator.ClockOutput, err error) {
	err = d.Perform(ctx, "reading the clock", "GetClock", &operator.GetClockInput{}, &clock)
	return clock, err
}

// requireRehearsal returns an error unless the installation was started with --dev.
func (d *drillSession) requireRehearsal(ctx context.Context) error {
	clock, err := d.clock(ctx)
	if err != nil {
		return err
	}
	if !aws.ToBool(clock.Movable) {
		return cli.Hinted(
			errors.New("drills cause real failures, so they require a test installation that runs with --dev"),
			"start a separate test installation: "+cli.StartRehearsal(),
		)
	}
	return nil
}

// begin breaks the installation. The exercise is stored before each step, so that "drill stop" works after an interruption.
func (d *drillSession) begin(ctx context.Context, situations []*Situation, load bool) error {
	if err := d.site.Record(ctx, situations...); err != nil {
		return d.explain(err)
	}
	for _, step := range []func() error{
		func() error { return d.site.Secure(ctx) },
		func() error {
			if load {
				return d.site.StartLoad(ctx, drillClients)
			}
			return nil
		},
		func() error { return d.site.Cause(ctx, situations...) },
	} {
		if err := d.save(); err != nil {
			return err
		}
		if err := step(); err != nil {
			return d.abandon(ctx, situations, err)
		}
	}
	d.exercise.Began = time.Now()
	return d.save()
}

func (d *drillSession) save() error {
	d.exercise.Before = d.site.Before
	return d.exercise.Save(d.Dir)
}

// explain adds the next command to an error of Record.
func (d *drillSession) explain(err error) error {
	switch {
	case errors.Is(err, ErrHasKeys), errors.Is(err, ErrNoCluster):
		return cli.Hinted(err, newRehearsal)
	case errors.Is(err, ErrNoExternalKey):
		return cli.Hinted(err, "run keyward doctor to check an existing key store, or create one: docs/testing/failure-scenarios.md#external-key-stores")
	case errors.Is(err, ErrNotHealthy):
		return cli.Hinted(err, "repair it first: docs/troubleshooting/key-stores.md")
	default:
		return err
	}
}

// abandon repairs what a failed start has broken, unless the operator interrupted it.
func (d *drillSession) abandon(ctx context.Context, situations []*Situation, cause error) error {
	if ctx.Err() != nil {
		return cli.Hinted(errors.New("drill setup was interrupted"), d.command("stop"))
	}
	if err := d.site.Repair(ctx, situations...); err != nil {
		return cli.Hinted(errors.Join(cause, fmt.Errorf("repairing the installation: %w", err)), d.command("stop"))
	}
	return errors.Join(fmt.Errorf("the drill did not start, and nothing is broken: %w", cause), Forget(d.Dir))
}

// page prints what a pager would say.
func (d *drillSession) page(env target.Env, situations []*Situation, load bool) error {
	var said []string
	for _, s := range situations {
		if text := s.Pager + " since " + d.exercise.Began.Format("15:04 MST"); !strings.Contains(strings.Join(said, "\n"), text) {
			said = append(said, text)
		}
	}
	if _, err := fmt.Fprintln(env.Stdout, strings.Join(said, "\n")); err != nil {
		return err
	}
	if load {
		_, _ = fmt.Fprintf(env.Stderr, "To watch the clients' results: %s\n",
			terminal.Command("tail", "-f", LoadLog(d.Dir)))
	}
	if seed := d.exercise.Seed; seed != nil {
		_, _ = fmt.Fprintf(env.Stderr, "To repeat this drill: keyward drill start --surprise --seed %d\n", *seed)
	}
	_, _ = fmt.Fprintln(env.Stderr, "To verify your repair: keyward drill check. For a hint: keyward drill hint. "+
		"To give up: keyward drill stop.")
	return nil
}

// openExercise is openDrill for commands that need a drill in progress.
func openExercise(ctx context.Context, f target.InstallationFlags, env target.Env, resultFile string,
	report func(command string),
) (*drillSession, error) {
	d, err := openDrill(ctx, f, env, resultFile, report)
	if err == nil && d.exercise == nil {
		d.close()
		return nil, cli.Hinted(errors.New("no drill is in progress"), d.command("start --surprise"))
	}
	return d, err
}

// Run prints the next hint.
func (c *drillHint) Run(ctx context.Context, env target.Env) error {
	d, err := openExercise(ctx, c.InstallationFlags, env, "", nil)
	if err != nil {
		return err
	}
	defer d.close()
	hint, err := d.exercise.Hint()
	if err != nil {
		return err
	}
	if hint == "" {
		return cli.Hinted(errors.New("there are no more hints"), d.command("stop"))
	}
	if err := d.save(); err != nil {
		return err
	}
	_, err = fmt.Fprintln(env.Stdout, hint)
	return err
}

// guardDrill makes root the installation's user, because drills move its files and kill its processes.
func guardDrill(env cli.Env, data, resultFile string) error {
	owner, ok := servicedir.Owner(data)
	if !ok {
		return nil
	}

	// Root may have run earlier drills.
	for _, dir := range []string{Dir(data), clusterconfig.DirIn(data)} {
		if err := servicedir.Change(dir, func() error { return durable.Mkdir(dir) }); err != nil {
			return err
		}
	}

	needs := daemon.Resources{Writes: []string{data, resultFile}}
	if env.Getenv("AWS_PROFILE") != "" { // the SDK fails if it cannot find the profile
		needs.Reads = []string{filepath.Join(env.Getenv("HOME"), ".aws"), env.Getenv("AWS_CONFIG_FILE")}
	}
	return daemon.DropRoot(env, owner, needs)
}
