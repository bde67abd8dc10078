package diagnosis

// KeySet is a set of KMS keys, as far as the caller may know it.
type KeySet struct {
	Keys []NamedKey
	// Hidden is set if there are more, which the caller may not describe.
	Hidden bool
}

// NamedKey is a KMS key. Alias is empty unless the caller may list aliases.
type NamedKey struct{ KeyArn, Alias string }

// Empty reports whether the set has no keys, not even hidden ones.
func (s KeySet) Empty() bool { return len(s.Keys) == 0 && !s.Hidden }

// StoreTest is the output of the operation TestKeyStore.
type StoreTest struct {
	// Failure is set if the key store serves no requests.
	Failure *Failure
	// Unusable are the keys that fail although the key store works.
	Unusable KeySet
	// Incomplete is set if some keys could not be tested.
	Incomplete bool
}
