package server

import (
	"fmt"
	"math"
	"runtime/debug"

	"golang.org/x/sys/unix"

	"keyward/internal/api/wire/httpserver"
)

const (
	// otherFiles is how many files stay free for the database, the journal, the audit trail, HSMs and their processes.
	otherFiles = 256
	// defaultConnections limits the memory that strangers can take with silent connections, where the process has no memory limit.
	defaultConnections = 20_000
	// connectionMemory is the memory of an idle connection with TLS, in bytes (BenchmarkConnections).
	connectionMemory = 54 << 10
	// connectionsShare is the part of the process's memory limit (1/4) that connections may take.
	connectionsShare = 4
)

// maxConnections returns the limit of open connections to the endpoint.
func (c *Common) maxConnections() (int, error) {
	files := openFiles()
	switch {
	case c.MaxConnections < 0:
		return 0, fmt.Errorf("--max-connections is %d; the minimum is 1", c.MaxConnections)
	case c.MaxConnections > connectionsWith(files):
		return 0, fmt.Errorf("--max-connections %d needs %d open files, but this process is limited to %d: "+
			"raise its limit (ulimit -n, or LimitNOFILE in systemd)",
			c.MaxConnections, c.MaxConnections+otherFiles, files)
	case c.MaxConnections > 0:
		return c.MaxConnections, nil
	}
	return usualConnections(files, debug.SetMemoryLimit(-1)), nil // only reads the memory limit
}

// connectionsWith returns how many connections a process can have if it may open the given number of files.
func connectionsWith(files int) int { return max(files-otherFiles, files/2) }

// usualConnections returns the limit for a process with the given number of files and bytes of memory.
func usualConnections(files int, memory int64) int {
	return max(1, min(connectionsWith(files), defaultConnections, int(memory/connectionsShare/connectionMemory)))
}

// openFiles returns how many files the process may open. Go raised the limit to the hard one when the process began, and gives children the
// original limit.
func openFiles() int {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return 1024 // the usual soft limit
	}
	return int(min(limit.Cur, math.MaxInt32))
}

// limitConnections limits the connections of s, and adds their metrics.
func (i *core) limitConnections(s *httpserver.Server) {
	limit, _ := i.common.maxConnections() // validate has checked it
	s.LimitConns(limit)
	i.metrics.AddConnections(s, limit)
}
