package main

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"testing/fstest"

	"keyward/internal/keywardtest/checkout"
)

// TestEveryLongTestIsInASuite reads the repository's own table.
func TestEveryLongTestIsInASuite(t *testing.T) {
	if _, err := readTable(checkout.Sources("../../..")); err != nil {
		t.Error(err)
	}
}

const sampleTable = `
suite core
plain shares e2e/nodes TestRevoke # a comment
race  waits  internal/hsm

suite nodes
plain  waits  e2e/nodes

suite rest
race shares internal/...
`

// testFile returns a file with tests, after a line such as a build constraint.
func testFile(first string, tests ...string) *fstest.MapFile {
	text := first + "\n\npackage sample\n"
	for _, name := range tests {
		text += fmt.Sprintf("func %s(t *testing.T) {}\n", name)
	}
	return &fstest.MapFile{Data: []byte(text)}
}

func sampleRepository(moreRows string, moreFiles fstest.MapFS) fstest.MapFS {
	files := fstest.MapFS{
		tableFile:                    {Data: []byte(sampleTable + moreRows)},
		"cmd/main_test.go":           testFile("", "TestQuick"),
		"e2e/nodes/nodes_test.go":    testFile("//go:build long", "TestRevoke", "TestPage"),
		"internal/hsm/hsm_test.go":   testFile("", "TestLogin"),
		"internal/nodes/one_test.go": testFile("", "TestLease"),
	}
	maps.Copy(files, moreFiles)
	return files
}

func TestEachTestHasOneJob(t *testing.T) {
	table, err := readTable(sampleRepository("", nil))
	if err != nil {
		t.Fatal(err)
	}
	jobs, err := table.jobs(table.suites)
	if err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	for _, j := range jobs {
		fmt.Fprintln(&got, j.suite, j, j.tests, "without", j.skip)
	}
	const want = `core plain e2e/nodes [TestRevoke] without []
core race internal/hsm [] without []
nodes plain e2e/nodes [] without [TestRevoke]
rest race internal/nodes [] without []
`
	if got.String() != want {
		t.Errorf("the jobs are\n%swant\n%s", &got, want)
	}
	if _, err := table.jobs([]string{"node"}); !strings.Contains(fmt.Sprint(err), "all core nodes rest") {
		t.Errorf("the error for an unknown suite is %v", err)
	}
}

func TestMistakesInTheTable(t *testing.T) {
	twoTests := fstest.MapFS{"e2e/new/new_test.go": testFile("//go:build long", "TestOne", "TestTwo")}
	for _, test := range []struct {
		rows  string
		files fstest.MapFS
		want  string
	}{
		{files: twoTests, want: "TestOne in e2e/new is in no suite"},
		{rows: "plain shares e2e/new TestOne", files: twoTests, want: "TestTwo in e2e/new is in no suite"},
		{files: fstest.MapFS{"tools/new/new_test.go": testFile("", "TestTool")}, want: "TestTool in tools/new is in no suite"},
		{rows: "plain shares e2e/nodes TestGone", want: "e2e/nodes has no TestGone"},
		{rows: "plain shares e2e/gone", want: "e2e/gone has no tests"},
		{rows: "plain shares e2e/nodes", want: "e2e/nodes has no tests for the suite rest"},
		{rows: "never-repeat internal/gone", want: "internal/gone, which does not exist"},
		{rows: "plain e2e/nodes TestPage", want: tableFile + ":11:"},
	} {
		if _, err := readTable(sampleRepository(test.rows, test.files)); !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("the error is %v, want %q", err, test.want)
		}
	}
}
