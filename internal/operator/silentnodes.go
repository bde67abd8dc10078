package operator

import (
	"context"
	"time"

	"keyward/internal/api/operation"
	"keyward/internal/nodes/follow"
)

// Graces describes the nodes that answer cryptographic calls for a while without the database (--outage-grace). Such a node does not learn
// that a key was disabled or a session revoked.
type Graces interface {
	// SilentNodes returns the nodes that have not polled for some seconds, and may still answer calls.
	SilentNodes(ctx context.Context) ([]follow.SilentNode, error)
	// AwaitGracedNodes waits a few seconds at most until all of them have applied earlier changes. It returns those that have not.
	AwaitGracedNodes(ctx context.Context) ([]follow.SilentNode, error)
	LongestGrace(ctx context.Context) (time.Duration, error)
}

// GetOutageGraceInput is empty.
type GetOutageGraceInput struct{}

// GetOutageGraceOutput says how long a change can take to reach all nodes.
type GetOutageGraceOutput struct {
	Seconds     *int64   // the longest grace; 0 if no node has one
	SilentNodes []string // a warning for each node that does not poll, and may still answer calls
}

func (s *Common) getOutageGrace(ctx context.Context, c *operation.Call, _ *GetOutageGraceInput) (*GetOutageGraceOutput, error) {
	out := &GetOutageGraceOutput{Seconds: new(int64(0)), SilentNodes: []string{}}
	if s.Graces == nil {
		return out, nil
	}
	longest, err := s.Graces.LongestGrace(ctx)
	if err != nil {
		return nil, err
	}
	*out.Seconds = int64((longest + time.Second - 1) / time.Second)
	out.SilentNodes, err = s.silentWarnings(ctx, c)
	return out, err
}

// silentWarnings returns a warning for each silent node.
func (s *Common) silentWarnings(ctx context.Context, c *operation.Call) ([]string, error) {
	if s.Graces == nil {
		return nil, nil
	}
	silent, err := s.Graces.SilentNodes(ctx)
	return s.warnOf(c, silent), err
}

// confirmChange follows a committed change that ends a power. It returns a warning for each node that may go on without the change. A failure
// is a warning too, because the caller must learn that the change was made.
func (s *Common) confirmChange(ctx context.Context, c *operation.Call) []string {
	if s.Graces == nil {
		return []string{}
	}
	silent, err := s.Graces.AwaitGracedNodes(ctx)
	if err != nil {
		s.Log.Error("checking that all nodes have a change failed", "error", err)
		return []string{follow.Unconfirmed}
	}
	return s.warnOf(c, silent)
}

// warnOf returns the warnings of nodes. Only the first account gets the names of machines.
func (s *Common) warnOf(c *operation.Call, silent []follow.SilentNode) []string {
	all := []string{}
	for _, n := range silent {
		if !s.inFirstAccount(c) {
			n.Name = ""
		}
		all = append(all, n.Warning())
	}
	return all
}

// inNodes lists the nodes that may have the material of a KMS key in memory, and would use it although it was deleted.
func (s *keySearch) inNodes(ctx context.Context) error {
	if s.Graces == nil {
		return nil
	}
	silent, err := s.Graces.AwaitGracedNodes(ctx)
	for _, n := range silent {
		s.Places = append(s.Places, KeyPlace{
			Kind: PlaceNode, ID: n.Name, Name: "the memory of node " + n.Name, Finding: NotSearched,
			Detail: "the node cannot reach the database, and may use the key until " + n.End(), Until: "the node is stopped or reconnects to the database",
		})
	}
	return err
}
