package diagnosis

import (
	"cmp"
	"strings"
	"time"

	"keyward/internal/base/terminal"
)

// WaitLimit is how long a step waits. On AWS, a connection or a new HSM can take 20 minutes.
const WaitLimit = 30 * time.Minute

// program returns the command that runs keyward in the reader's shell.
func (c *chain) program() string {
	if program, own := strings.CutSuffix(c.Tool, " cloudhsm-cli"); own {
		return program
	}
	return cmp.Or(c.Program, "keyward")
}

// wait returns a `keyward wait` command. It quotes its arguments like terminal.Commandf.
func (c *chain) wait(format string, args ...any) string {
	return c.program() + " wait " + terminal.Commandf(format, args...)
}

func (c *chain) awaitConnected() string { return c.wait("key-store %s", c.id()) }

func (c *chain) awaitDisconnected() string {
	return c.wait("key-store %s --state DISCONNECTED", c.id())
}

func (c *chain) awaitCluster(cluster any) string { return c.wait("cluster %s", cluster) }

func (c *chain) awaitHsms(cluster any, active int) string {
	return c.wait("hsms %s --active %d", cluster, active)
}

// awaitBackup waits until the store's cluster has a newer backup, and sets newBackup to its ID.
func (c *chain) awaitBackup(newest string) string {
	return "BACKUP=$(" + c.wait("backup %s --after %s", c.clusterID(), newest) + ")"
}
