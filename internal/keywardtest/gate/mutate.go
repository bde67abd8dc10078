package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"
)

// runMutations runs the tests of the selected mutations. It fails unless all of them are killed.
func runMutations(t *table, names []string) (err error) {
	all, err := readMutations(t.repository)
	if err != nil {
		return err
	}
	selected, err := selectMutations(all, names)
	if err != nil {
		return err
	}

	unmutated, err := newRunner()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(unmutated.temporary)) }()
	tester := mutationTester{table: t, unmutated: unmutated, baselines: map[string]error{}}

	began := time.Now()
	var problems bytes.Buffer
	killed := 0
	for n, m := range selected {
		fmt.Printf("%3d/%d %-50s ", n+1, len(selected), m)
		start := time.Now()
		failure, err := tester.test(m)
		took := time.Since(start).Seconds()

		if err != nil {
			reason, _, _ := strings.Cut(err.Error(), "\n")
			fmt.Printf("FAIL   %4.0f s\n        %.160s\n", took, reason)
			fmt.Fprintf(&problems, "\nFAILED %s: %v\n  Rule: %s\n", m, err, m.rule)
			fmt.Fprintf(&problems, "  To repeat it: make mutations ONLY=%s\n", m)
			continue
		}

		killed++
		fmt.Printf("killed %4.0f s\n        %.160s\n", took, failure)
	}

	fmt.Printf("%s\n%d of %d mutations killed in %.0f s\n",
		&problems, killed, len(selected), time.Since(began).Seconds())
	if killed < len(selected) || killed == 0 {
		return errors.New("not all mutations were killed")
	}
	return nil
}

// mutationTester runs tests with and without their mutations.
type mutationTester struct {
	table     *table
	unmutated runner
	baselines map[string]error // by package and test
}

// test returns the failure that killed a mutation, or an error if it was not killed.
func (mt mutationTester) test(m mutation) (failure string, err error) {
	if err := mt.table.checkMutation(m); err != nil {
		return "", err
	}
	j := repetition(plain, m.target, []string{m.test})

	key := m.target + " " + m.test
	if _, ok := mt.baselines[key]; !ok {
		mt.baselines[key] = checkBaseline(mt.unmutated.runJob(j), m.test)
	}
	if err := mt.baselines[key]; err != nil {
		return "", err
	}

	// A new runner has its own KEYWARD_PROGRAMS, so tests build their binaries again.
	mutated, err := newRunner()
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(mutated.temporary)) }()

	source, err := m.apply(mt.table.repository)
	if err != nil {
		return "", err
	}
	if mutated.env, err = overlay(mutated.temporary, m.file, source); err != nil {
		return "", err
	}
	if err := mutated.checkCompiles(m.file, source); err != nil {
		return "", err
	}
	return checkKill(mutated.runJob(j), m.test)
}

// checkBaseline returns an error unless the test passed.
func checkBaseline(r *result, test string) error {
	t := r.byName[test]
	switch {
	case t != nil && t.end == "skip":
		return fmt.Errorf("%s was skipped: %s", test, t.lastMessage())
	case t == nil || t.end != "pass" || !r.ok:
		return fmt.Errorf("%s does not pass without the mutation:\n%s", test, r.failureOutput())
	}
	return nil
}

// compilerError matches the compiler's messages. Unlike those of tests, they have a column.
var compilerError = regexp.MustCompile(`\S+\.go:\d+:\d+: .*`)

// checkKill returns the message with which the test failed, or an error if it did not fail.
func checkKill(r *result, test string) (failure string, err error) {
	output := r.failureOutput()
	if message := compilerError.FindString(output); message != "" {
		return "", fmt.Errorf("the mutation does not compile: %s", message)
	}

	t := r.byName[test]
	switch {
	case t == nil || t.end == "":
		return "", fmt.Errorf("%s did not finish:\n%s", test, output)
	case t.end == "skip":
		return "", fmt.Errorf("%s was skipped: %s", test, t.lastMessage())
	case t.end == "pass":
		return "", fmt.Errorf("the mutation SURVIVED %s in %s", test, r.target)
	}

	for _, failed := range r.ended("fail") {
		if message := failed.lastMessage(); message != "" {
			return failed.name + ": " + message, nil
		}
	}
	return test + " failed without a message", nil
}
