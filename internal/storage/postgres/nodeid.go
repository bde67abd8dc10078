package postgres

import "github.com/google/uuid"

// earlierNodes is true while a node runs that cannot read deferred segments of the audit log.
const earlierNodes = `EXISTS (SELECT FROM node WHERE substr(id, 15, 1) <> '8')`

// newNodeID returns a random UUID of version 8, which RFC 9562 leaves to applications. Releases up
// to 0.7.0 use version 4. A column for the release would need a migration, after which they could
// no longer make backups.
func newNodeID() string {
	id := uuid.New()
	id[6] = id[6]&0x0f | 0x80
	return id.String()
}
