package gather

import (
	"encoding/json"
	"fmt"
	"time"

	"keyward/internal/diagnosis"
)

// noteDeletedAccessKeys lists the access keys that were deleted in the last hour. Requests signed with
// them cannot be authenticated and leave no event, so it is unknown whether a client is affected.
func (g *gatherer) noteDeletedAccessKeys(changes []record) {
	for _, r := range changes {
		if r.Name != "DeleteAccessKey" || r.ErrorCode != "" || g.now.Sub(r.Time) > time.Hour {
			continue
		}

		var request struct{ AccessKeyID string }
		if json.Unmarshal([]byte(r.Request), &request) != nil {
			continue
		}

		reason := fmt.Sprintf("%s deleted it at %s UTC. Requests signed with a deleted access key are not logged. "+
			"Any client that still uses it needs a new access key", r.By, r.Time.UTC().Format("15:04"))
		g.skipped.add(diagnosis.LinkCalls, "whether a client still uses access key "+request.AccessKeyID, reason)
	}
}
