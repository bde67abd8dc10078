package operation

import "context"

// ServedInGrace reports whether a grace serves an operation. During an outage of the database, a node with a grace answers these operations
// from its caches alone, so they must change nothing. All other operations need the database.
func ServedInGrace(action string) bool {
	switch action {
	case "kms:Encrypt", "kms:Decrypt", "kms:ReEncrypt", "kms:GenerateRandom",
		"kms:GenerateDataKey", "kms:GenerateDataKeyWithoutPlaintext", "kms:GenerateDataKeyPair", "kms:GenerateDataKeyPairWithoutPlaintext",
		"kms:GetPublicKey", "kms:Sign", "kms:Verify", "kms:GenerateMac", "kms:VerifyMac", "kms:DeriveSharedSecret", "kms:Encapsulate", "kms:Decapsulate",
		"kms:DescribeKey", "sts:GetCallerIdentity":
		return true
	}
	return false
}

type cachesOnlyKey struct{}

// WithCachesOnly returns the context of a call in grace. Storage fails its queries and changes at once, so a cache miss does not wait for a
// database that hangs. The context does not end, because HSMs and proxies still work.
func WithCachesOnly(ctx context.Context) context.Context {
	return context.WithValue(ctx, cachesOnlyKey{}, true)
}

// CachesOnly reports whether ctx comes from WithCachesOnly.
func CachesOnly(ctx context.Context) bool { return ctx.Value(cachesOnlyKey{}) != nil }
