package devrun

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"keyward/internal/base/terminal"
)

// maxDenials keeps the list from pushing the command's own output off the screen.
const maxDenials = 20

// Denials collects the reasons of denied requests. It is safe for concurrent use.
type Denials struct {
	mu      sync.Mutex
	recent  []denial // the newest is last, and is the likeliest cause of a failure
	omitted int
}

type denial struct {
	reason string
	count  int
}

// Add records one denied request.
func (d *Denials) Add(reason string) {
	d.mu.Lock()
	defer d.mu.Unlock()

	count := 1
	if i := slices.IndexFunc(d.recent, func(e denial) bool { return e.reason == reason }); i >= 0 {
		count += d.recent[i].count
		d.recent = slices.Delete(d.recent, i, i+1)
	}
	d.recent = append(d.recent, denial{reason, count})

	if len(d.recent) > maxDenials {
		d.omitted += d.recent[0].count
		d.recent = d.recent[1:]
	}
}

// Report returns the list for a terminal, or "" if no request was denied.
func (d *Denials) Report() string {
	d.mu.Lock()
	defer d.mu.Unlock()

	if len(d.recent) == 0 {
		return ""
	}

	var text strings.Builder
	text.WriteString("keyward: the command failed, and these requests were denied:\n")
	if d.omitted > 0 {
		fmt.Fprintf(&text, "  (%d earlier, not shown)\n", d.omitted)
	}
	for _, e := range d.recent {
		fmt.Fprintf(&text, "  %d× %s\n", e.count, terminal.Visible(e.reason))
	}
	return text.String()
}
