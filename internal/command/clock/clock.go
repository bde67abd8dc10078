// Package clock has the commands for the installation's clock.
package clock

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/base/usertext"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/operator"
)

// Command is `keyward clock …`.
type Command struct {
	Advance clockAdvance `cmd:"" help:"Advance the clock. Requires an installation started with --dev."`
	Confirm clockConfirm `cmd:"" help:"Confirm that the date is correct after a clock jump. Keys whose deletion date has passed are then destroyed."`
	Show    clockShow    `cmd:"" default:"1" help:"Print the installation's time, and any key deletions that are on hold because the clock may be wrong."`
}

type clockAdvance struct {
	By string `arg:"" help:"A number of days, such as 30d, or a duration, such as 36h or 90m."`
	target.InstallationFlags
}

type clockShow struct {
	cli.JSONFlag
	target.InstallationFlags
}

type clockConfirm struct{ target.InstallationFlags }

// Needs implements target.Command.
func (*clockConfirm) Needs() target.Needs { return target.Needs{Destructive: true} }

// Run names the keys that wait, and ends the wait.
func (c *clockConfirm) Run(ctx context.Context, env target.Env) error {
	i, err := c.Open(ctx, env)
	if err != nil {
		return err
	}
	var clock operator.ClockOutput
	if err := i.Perform(ctx, "reading the clock", "GetClock", &operator.GetClockInput{}, &clock); err != nil {
		return err
	}
	if clock.Warning != nil {
		const removes = "Confirming the clock deletes the audit events, log files and cluster backups " +
			"that are past their retention period."
		if _, err := fmt.Fprintln(env.Stderr, removes); err != nil {
			return err
		}
	}
	if err := printHeldBack(env, "Confirming the clock destroys these keys or their expired key material:", clock.HeldBack); err != nil {
		return err
	}
	return printClock(ctx, c.InstallationFlags, env, "confirming the clock", "ConfirmClock", &operator.ConfirmClockInput{})
}

// printHeldBack prints a heading and the ARNs of keys, if there are any.
func printHeldBack(env target.Env, heading string, arns []string) error {
	if len(arns) == 0 {
		return nil
	}
	_, err := fmt.Fprintf(env.Stderr, "%s\n  %s\n", heading, strings.Join(arns, "\n  "))
	return err
}

// Needs implements target.Command.
func (*clockAdvance) Needs() target.Needs { return target.Needs{Destructive: true} }

// Run moves the clock.
func (c *clockAdvance) Run(ctx context.Context, env target.Env) error {
	by, err := parseSpan(c.By)
	if err != nil {
		return err
	}
	return printClock(ctx, c.InstallationFlags, env, "advancing the clock", "AdvanceClock", &operator.AdvanceClockInput{Seconds: aws.Int64(int64(by / time.Second))})
}

// Needs implements target.Command.
func (*clockShow) Needs() target.Needs { return target.Needs{} }

// Run prints the time.
func (c *clockShow) Run(ctx context.Context, env target.Env) error {
	return printClock(ctx, c.InstallationFlags, env, "reading the clock", "GetClock", &operator.GetClockInput{})
}

// printClock performs an operation on the clock and prints the installation's time.
func printClock(ctx context.Context, f target.InstallationFlags, env target.Env, doing, operation string, in any) error {
	var clock operator.ClockOutput
	if err := f.CallOnce(ctx, env, doing, operation, in, &clock); err != nil {
		return err
	}
	env.Record(clock)
	ahead := time.Duration(aws.ToInt64(clock.SecondsAhead)) * time.Second
	if _, err := fmt.Fprintf(env.Stdout, "%s (%s ahead)\n", aws.ToTime(clock.Time).Format(time.RFC3339), ahead); err != nil || clock.Warning == nil {
		return err
	}
	if _, err := fmt.Fprintln(env.Stderr, *clock.Warning); err != nil {
		return err
	}
	return printHeldBack(env, "Keys whose deletion is on hold:", clock.HeldBack)
}

// maxAdvance is the longest step: the waiting periods of KMS end within a year.
const maxAdvance = 10 * 366 * 24 * time.Hour

// parseSpan reads a duration by which the clock can advance.
func parseSpan(s string) (time.Duration, error) {
	span, err := usertext.Duration(s)
	switch {
	case err != nil:
		return 0, err
	case span%time.Second != 0:
		return 0, fmt.Errorf("%s is not a whole number of seconds", s)
	case span <= 0:
		return 0, fmt.Errorf("cannot advance the clock by %s: the duration must be positive", s)
	case span > maxAdvance:
		return 0, fmt.Errorf("cannot advance the clock by %s: the maximum is ten years", s)
	}
	return span, nil
}
