// Package keys has the records of KMS (key.go, grant.go), their caches (snapshot.go) and the key states (state.go). Other packages
// implement the interfaces Store, which stores the records, and KeyStores, which holds the material of custom key stores.
//
// Records is the only way to change a record: it checks the key's state in the transaction, and then replaces the cache entry. The caches
// require that Records.Forget is called with each record that another process changes.
//
// A cached key is a Snapshot. It has the compiled policy and the header of the key's ciphertexts, whose formats are in ciphertext.go and frame.go.
package keys
