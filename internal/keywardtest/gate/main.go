// Command gate runs the long tests, which .ci/suites.txt divides into a core and suites by topic. It prints the command that repeats
// each failure, and where the time went. Run it in the root of the repository; .ci/run and the Makefile do.
package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"keyward/internal/keywardtest/checkout"
)

const usage = `usage:
  gate run SUITE...               run suites; "all" stands for the core and all others
  gate resume                     run all suites, and reuse what has passed with the same sources
  gate repeat BUILD PACKAGE [TEST...]
                                  run tests of one package, with nothing beside them
  gate race                       run the quick tests of the core's race packages with the race detector
  gate mutations [SUBJECT[/NAME]...]
                                  check that the tests detect the mutations in .ci/mutations
  gate list                       print the names of the suites
  gate report                     report on the output of go test -json, which is on standard input
  gate measure PROGRAM ARG...     run a test program, and print its processor time for the report`

func main() {
	if err := execute(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "gate:", err)
		os.Exit(1)
	}
}

func execute(args []string) error {
	if len(args) == 0 {
		return errors.New(usage)
	}
	command, args := args[0], args[1:]
	switch {
	case command == "measure" && len(args) > 0:
		return measure(args)
	case command == "report":
		return reportQuickTests(os.Stdout, os.Stdin)
	}
	t, err := readTable(checkout.Sources("."))
	if err != nil {
		return err
	}
	switch {
	case command == "list":
		fmt.Println(strings.Join(t.suites, "\n"))
		return nil
	case command == "race":
		return runQuickRace(t)
	case command == "resume" && len(args) == 0:
		return resume(os.Stdout, t)
	case command == "mutations":
		return runMutations(t, args)
	case command == "repeat" && len(args) >= 2:
		if _, ok := builds[args[0]]; !ok {
			return fmt.Errorf("there is no build %q; %s describes them", args[0], tableFile)
		}
		return run(os.Stdout, t, []job{repetition(args[0], args[1], args[2:])})
	case command == "run" && len(args) > 0:
		if slices.Contains(args, "all") {
			args = t.suites
		}
		jobs, err := t.jobs(args)
		if err != nil {
			return err
		}
		return run(os.Stdout, t, jobs)
	}
	return errors.New(usage)
}
