package rollback

import (
	"slices"
	"strings"
	"time"

	"keyward/internal/services/cloudtrail"
	"keyward/internal/storage/sqlstore"
)

// revokingEvents are the operations that withdraw access, or replace something that grants it.
var revokingEvents = strings.Fields(`
	DisableKey ScheduleKeyDeletion DeleteImportedKeyMaterial PutKeyPolicy ResetKeyPolicy
	RevokeGrant RetireGrant DisconnectCustomKeyStore
	DeleteAccessKey UpdateAccessKey DeleteUser DeleteRole RemoveUserFromGroup UpdateAssumeRolePolicy
	DetachUserPolicy DetachGroupPolicy DetachRolePolicy DeleteUserPolicy DeleteGroupPolicy DeleteRolePolicy
	PutUserPolicy PutGroupPolicy PutRolePolicy CreatePolicyVersion SetDefaultPolicyVersion
	PutUserPermissionsBoundary PutRolePermissionsBoundary
	DeleteOpenIDConnectProvider RemoveClientIDFromOpenIDConnectProvider UpdateOpenIDConnectProviderThumbprint
	RevokeSessions DeleteSignInClient PutIssuerAuthorities PutEnclaveRoots ReplaceSecrets`)

// RevocationsInLog stands in for Revocations if only the audit log has survived. Events do not show
// the earlier state, so some of the results may not have withdrawn anything.
func RevocationsInLog(backup []sqlstore.Resource, made time.Time, log []cloudtrail.Change) (found []Revocation) {
	keys := make(map[string]bool)
	for _, r := range backup {
		if r.Kind == sqlstore.KeyResource {
			keys[r.Name] = true
		}
	}

	for _, event := range log {
		isNewKey := strings.HasPrefix(event.Subject, "arn:aws:kms:") && !keys[event.Subject]
		if slices.Contains(revokingEvents, event.Name) && event.Time.After(made) && !isNewKey {
			found = append(found, Revocation{event.Subject, event.Name + " at " + event.Time.UTC().Format(time.RFC3339)})
		}
	}
	return found
}
