package follow

import (
	"fmt"
	"time"
)

// SilentNode is a node with a grace that does not poll. Other nodes cannot tell whether it is cut off or dead.
type SilentNode struct {
	Name         string    // its machine and address; empty for callers who may not know them
	Since, Until time.Time // its last committed poll, and the end of its grace
}

// Warning returns two sentences that name the node and the end of its grace.
func (n SilentNode) Warning() string {
	name := "A node"
	if n.Name != "" {
		name = "Node " + n.Name
	}
	return fmt.Sprintf("%s has not reached the database since %s. Unless it was stopped, "+
		"it may serve cryptographic requests until %s, even with keys and credentials that have since been disabled.", name, n.Since.UTC().Format(time.RFC3339), n.End())
}

// End returns Until as text, rounded up to a second.
func (n SilentNode) End() string { return n.Until.Add(time.Second - 1).UTC().Format(time.RFC3339) }

// Unconfirmed is the warning after a change if the silent nodes could not be listed.
const Unconfirmed = "The database failed after the change. A node with --outage-grace may serve cryptographic requests " +
	"without applying the change until its grace period ends."
