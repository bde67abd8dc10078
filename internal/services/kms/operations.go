package kms

import (
	"context"
	"slices"

	"keyward/internal/api/operation"
)

// API returns the operations of the service. The caller appends those on custom key stores.
func (s *Service) API() operation.Service {
	return operation.Service{
		SigningName: "kms",
		Target:      "TrentService",
		EventSource: "kms.amazonaws.com",
		Admit:       s.requests.Admit,
		Rows: setAuthorization(append(s.cryptography(), setCurrent(
			operation.Write("CreateKey", s.Life.CreateKey).WithMask(s.maskTags),
			operation.Read("DescribeKey", s.Catalog.DescribeKey, "KeyId"),
			operation.Read("GetKeyLastUsage", s.Catalog.GetKeyLastUsage, "KeyId"),
			operation.Read("ListKeys", s.Catalog.ListKeys, "Limit", "Marker", "ResourceOwners"),
			operation.Write("EnableKey", s.Life.EnableKey, "KeyId"),
			operation.Write("DisableKey", s.Life.DisableKey, "KeyId"),
			operation.Write("UpdateKeyDescription", s.Catalog.UpdateKeyDescription, "KeyId", "Description"),
			operation.Write("ScheduleKeyDeletion", s.Life.ScheduleKeyDeletion, "KeyId"),
			operation.Write("CancelKeyDeletion", s.Life.CancelKeyDeletion, "KeyId"),

			operation.Write("EnableKeyRotation", s.Life.EnableKeyRotation, "KeyId"),
			operation.Write("DisableKeyRotation", s.Life.DisableKeyRotation, "KeyId"),
			operation.Read("GetKeyRotationStatus", s.Life.GetKeyRotationStatus, "KeyId"),
			operation.Write("RotateKeyOnDemand", s.Life.RotateKeyOnDemand, "KeyId"),
			operation.Read("ListKeyRotations", s.Life.ListKeyRotations, "KeyId", "IncludeKeyMaterial", "Limit", "Marker"),

			operation.Read("GetParametersForImport", s.Life.GetParametersForImport, "KeyId", "WrappingAlgorithm", "WrappingKeySpec"),
			operation.Write("ImportKeyMaterial", s.Life.ImportKeyMaterial, "KeyId"),
			operation.Write("DeleteImportedKeyMaterial", s.Life.DeleteImportedKeyMaterial, "KeyId", "KeyMaterialId"),

			operation.Write("ReplicateKey", s.Life.ReplicateKey, "KeyId", "ReplicaRegion").WithMask(s.maskTags),
			operation.Write("UpdatePrimaryRegion", s.Life.UpdatePrimaryRegion, "KeyId", "PrimaryRegion"),

			operation.Write("CreateAlias", s.Catalog.CreateAlias, "AliasName", "TargetKeyId"),
			operation.Write("UpdateAlias", s.Catalog.UpdateAlias, "AliasName", "TargetKeyId"),
			operation.Write("DeleteAlias", s.Catalog.DeleteAlias, "AliasName"),
			operation.Read("ListAliases", s.Catalog.ListAliases, "KeyId", "Limit", "Marker"),

			operation.Write("CreateGrant", s.Access.CreateGrant, "KeyId", "GranteePrincipal", "RetiringPrincipal", "Operations", "Constraints",
				"GranteeServicePrincipal", "RetiringServicePrincipal", "Name", "DryRun"),
			operation.Read("ListGrants", s.Access.ListGrants, "KeyId", "GrantId", "GranteePrincipal", "Limit", "Marker"),
			operation.Read("ListRetirableGrants", s.Access.ListRetirableGrants, "RetiringPrincipal", "Limit", "Marker"),
			operation.Write("RetireGrant", s.Access.RetireGrant),
			operation.Write("RevokeGrant", s.Access.RevokeGrant, "KeyId", "GrantId", "DryRun"),

			operation.Write("TagResource", s.Catalog.TagResource, "KeyId").WithMask(s.maskTags),
			operation.Write("UntagResource", s.Catalog.UntagResource, "KeyId", "TagKeys"),
			operation.Read("ListResourceTags", s.Catalog.ListResourceTags, "KeyId", "Limit", "Marker"),

			operation.Read("GetKeyPolicy", s.Access.GetKeyPolicy, "KeyId", "PolicyName"),
			operation.Write("PutKeyPolicy", s.Access.PutKeyPolicy, "KeyId", "PolicyName", "Policy", "BypassPolicyLockoutSafetyCheck"),
			operation.Read("ListKeyPolicies", s.Access.ListKeyPolicies, "KeyId", "Limit", "Marker"),
		)...)),
	}
}

// cryptography returns the rows of the operations that use keys. Events include the same request members as in
// CloudTrail, and never data. A grace serves them all, see operation.ServedInGrace.
func (s *Service) cryptography() []operation.Row {
	return []operation.Row{
		operation.Read("Encrypt", s.Use.Encrypt, "KeyId", "EncryptionContext", "DryRun"),
		operation.Read("Decrypt", s.Use.Decrypt, "KeyId", "EncryptionContext", "DryRun"),
		operation.Read("ReEncrypt", s.Use.ReEncrypt, "SourceKeyId", "SourceEncryptionContext", "DestinationKeyId",
			"DestinationEncryptionContext", "DryRun"),

		operation.Read("GenerateDataKey", s.Use.GenerateDataKey, "KeyId", "KeySpec", "NumberOfBytes", "EncryptionContext", "DryRun"),
		operation.Read("GenerateDataKeyWithoutPlaintext", s.Use.GenerateDataKeyWithoutPlaintext, "KeyId", "KeySpec", "NumberOfBytes",
			"EncryptionContext", "DryRun"),
		operation.Read("GenerateDataKeyPair", s.Use.GenerateDataKeyPair, "KeyId", "KeyPairSpec", "EncryptionContext", "DryRun"),
		operation.Read("GenerateDataKeyPairWithoutPlaintext", s.Use.GenerateDataKeyPairWithoutPlaintext, "KeyId", "KeyPairSpec",
			"EncryptionContext", "DryRun"),
		operation.Read("GenerateRandom", s.Use.GenerateRandom, "NumberOfBytes", "CustomKeyStoreId"),

		operation.Read("GetPublicKey", s.Use.GetPublicKey, "KeyId"),
		operation.Read("Sign", s.Use.Sign, "KeyId", "SigningAlgorithm", "DryRun"),
		operation.Read("Verify", s.Use.Verify, "KeyId", "SigningAlgorithm", "DryRun"),
		operation.Read("GenerateMac", s.Use.GenerateMac, "KeyId", "MacAlgorithm", "DryRun"),
		operation.Read("VerifyMac", s.Use.VerifyMac, "KeyId", "MacAlgorithm", "DryRun"),
		operation.Read("DeriveSharedSecret", s.Use.DeriveSharedSecret, "KeyId", "KeyAgreementAlgorithm", "DryRun"),
		operation.Read("Encapsulate", s.Use.Encapsulate, "KeyId", "EncapsulationAlgorithm", "DryRun"),
		operation.Read("Decapsulate", s.Use.Decapsulate, "KeyId", "EncapsulationAlgorithm", "DryRun"),
	}
}

// setCurrent sets Row.Current for rows that show records.
func setCurrent(rows ...operation.Row) []operation.Row {
	for i := range rows {
		rows[i].Current = rows[i].ReadOnly
	}
	return rows
}

// keyless lists the operations that only IAM policies can allow. Package wire checks their permission. For all other
// operations, the key's policy and grants count too, or the handler computes condition keys.
var keyless = []string{"ListKeys", "ListAliases"}

// setAuthorization marks the rows that check permissions themselves.
func setAuthorization(rows []operation.Row) []operation.Row {
	for i := range rows {
		if rows[i].OwnAuthorization = !slices.Contains(keyless, rows[i].Name); !rows[i].OwnAuthorization {
			rows[i] = rows[i].WithResources(onNoKey)
		}
	}
	return rows
}

// OnNoKey adds the condition key kms:CallerAccount to operations that use no key and whose permission package wire
// checks.
func OnNoKey(rows []operation.Row) []operation.Row {
	for i := range rows {
		rows[i] = rows[i].WithResources(onNoKey)
	}
	return rows
}

func onNoKey(_ context.Context, c *operation.Call, _ any) ([]operation.Resource, error) {
	return []operation.Resource{{ARN: "*", Keys: operation.Keys{"kms:calleraccount": {c.Caller.Account}}}}, nil
}
