//go:build long

package nodes

import (
	"regexp"
	"sync"
)

// The patterns match the messages Parse and Bind of PostgreSQL's protocol, with the names that pgx gives its statements.
var (
	parse  = regexp.MustCompile(`(stmt\w+)\x00([^\x00]*)`)
	bind   = regexp.MustCompile(`\x00(stmt\w+)\x00\x00`)
	cached = regexp.MustCompile(`(FROM|JOIN)\s+(kms\w*|iam\w*|account|access_key|session|change_log)\b`)
)

// readCounter counts a node's queries of cached records and of the log of changes. PostgreSQL's own statistics are up to ten seconds late.
type readCounter struct {
	mu     sync.Mutex
	tables map[string]bool // names of the statements that read these tables
	n      int
}

// see counts the queries in data that the node sends.
func (r *readCounter) see(sent []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range parse.FindAllSubmatch(sent, -1) {
		if cached.Match(m[2]) {
			r.tables[string(m[1])] = true
		}
	}
	for _, m := range bind.FindAllSubmatch(sent, -1) {
		if r.tables[string(m[1])] {
			r.n++
		}
	}
}

func (r *readCounter) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.n
}
