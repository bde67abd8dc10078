package rollback

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"keyward/internal/services/cloudtrail"
	"keyward/internal/storage/sqlstore"
)

// revokingEvents may withdraw access. Those that stop a key or an access key are handled apart.
var revokingEvents = strings.Fields(`
	PutKeyPolicy ResetKeyPolicy RevokeGrant RetireGrant DisconnectCustomKeyStore
	DeleteUser DeleteRole RemoveUserFromGroup UpdateAssumeRolePolicy
	DetachUserPolicy DetachGroupPolicy DetachRolePolicy DeleteUserPolicy DeleteGroupPolicy DeleteRolePolicy
	PutUserPolicy PutGroupPolicy PutRolePolicy CreatePolicyVersion SetDefaultPolicyVersion
	PutUserPermissionsBoundary PutRolePermissionsBoundary
	DeleteOpenIDConnectProvider RemoveClientIDFromOpenIDConnectProvider UpdateOpenIDConnectProviderThumbprint
	RevokeSessions DeleteSignInClient PutIssuerAuthorities PutEnclaveRoots ReplaceSecrets
	AttachPolicy DetachPolicy UpdatePolicy CloseAccount`)

// RevocationsInLog stands in for Revocations if only the audit log has survived. It takes the events
// since about the time of the backup. They do not show the earlier state, so some of the results may
// not have withdrawn anything.
func RevocationsInLog(backup []sqlstore.Resource, made time.Time, log []cloudtrail.Change) (found []Revocation) {
	states := make(map[string]string) // by key ARN and access key ID
	for _, r := range backup {
		if r.Kind == sqlstore.KeyResource || r.Kind == sqlstore.AccessKeyResource {
			states[r.Name] = r.State
		}
	}

	for _, event := range log {
		if revokes(event, states, made) {
			change := event.Name + " at " + event.Time.UTC().Format(time.RFC3339)
			found = append(found, Revocation{event.Subject, change})
		}
	}
	return found
}

// revokes prefers the state in the backup to the event's time, which is accurate only to a second.
func revokes(event cloudtrail.Change, states map[string]string, made time.Time) bool {
	state, known := states[event.Subject]

	switch event.Name {
	case "DisableKey", "ScheduleKeyDeletion", "DeleteImportedKeyMaterial":
		return known && keyStateChanges[state] == ""
	case "DeleteAccessKey", "UpdateAccessKey":
		var request struct{ AccessKeyID string }
		_ = json.Unmarshal([]byte(event.Subject), &request)
		return states[request.AccessKeyID] == "Active"
	default:
		isNewKey := strings.HasPrefix(event.Subject, "arn:aws:kms:") && !known
		return slices.Contains(revokingEvents, event.Name) && event.Time.After(made) && !isNewKey
	}
}
