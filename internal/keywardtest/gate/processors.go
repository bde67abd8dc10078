package main

import (
	"fmt"
	"os"
	"os/exec"
	"time"
)

// usageLine is the format of the line that measure adds to a test program's output.
const usageLine = "processor time of the tests: %f s\n"

// measure runs a test program for the flag -exec of go test.
func measure(args []string) error {
	program := exec.Command(args[0], args[1:]...)
	program.Stdin, program.Stdout, program.Stderr = os.Stdin, os.Stdout, os.Stderr
	err := program.Run()
	if program.ProcessState == nil {
		return err
	}
	fmt.Printf(usageLine, processorTime(program.ProcessState).Seconds())
	if status := program.ProcessState.ExitCode(); status > 0 {
		os.Exit(status) // the program has printed the reason
	}
	return err
}

// processorTime includes the descendants that a process has waited for.
func processorTime(p *os.ProcessState) time.Duration { return p.UserTime() + p.SystemTime() }

// ticks counts the time of all processors of the machine since its start.
type ticks struct{ idle, stolen, all float64 }

// readTicks reads the first line of /proc/stat; see proc_stat(5). It returns zeros on systems without that file.
func readTicks() ticks {
	text, _ := os.ReadFile("/proc/stat")
	var user, nice, system, idle, ioWait, irq, softIRQ, stolen float64
	_, _ = fmt.Sscanf(string(text), "cpu %f %f %f %f %f %f %f %f", &user, &nice, &system, &idle, &ioWait, &irq, &softIRQ, &stolen)
	return ticks{idle: idle + ioWait, stolen: stolen, all: user + nice + system + idle + ioWait + irq + softIRQ + stolen}
}

// sharesSince returns the shares of the time since before in which the processors were idle, or used by other virtual machines.
func (t ticks) sharesSince(before ticks) (idle, stolen float64) {
	all := max(t.all-before.all, 1)
	return (t.idle - before.idle) / all, (t.stolen - before.stolen) / all
}
