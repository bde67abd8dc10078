package postgres

import "github.com/google/uuid"

// newNodeID returns a random UUID of version 8. Nodes of 0.11.0 take any other for a much older node.
func newNodeID() string {
	id := uuid.New()
	id[6] = id[6]&0x0f | 0x80
	return id.String()
}
