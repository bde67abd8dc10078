// Package keyward is a self-hosted key management service that is compatible with AWS KMS and CloudHSM. The program is in
// cmd/keyward. Its PKCS #11 library, the only C code, is in cmd/libkeyward-pkcs11. cmd/keyward-device loads the libraries of
// hardware devices.
//
// Each directory in internal/ is about one thing, and imports only directories below it in this list. Imports between the subdirectories of
// one directory have one direction, too:
//
//	command       the commands, in one package for each group, and the operator's shell of the HSMs
//	setup         prepares or restores the installed service for production, `keyward setup`
//	systemd       finds the installed service and reads its configuration
//	backup        writes, restores and checks backup files
//	xksproxy      the proxy of an external key store, `keyward xks-proxy`
//	server        runs the services of `keyward up` and `keyward serve` behind an endpoint
//	provision     creates a cluster of HSMs and its key store, through the APIs
//	endpointcert  the TLS certificate of an endpoint: from files, by ACME, or from the installation's own authority
//	installation  opens the database and the root key, in a data directory or a shared database, and watches them
//	seed          creates the resources that a file describes, through the APIs
//	operator      the API of the installation's operators
//	console       the web console
//	diagnosis     the faults of a key store: how to cause, find and repair them; and what ends on a date
//	storage       SQL for both databases, the journal of events, and S3 buckets
//	services      the rules of AWS's APIs: KMS, key stores, CloudHSM, IAM and STS, EC2's networks, CloudTrail
//	nodes         leases and cache invalidation for nodes that share a database
//	pkcs11        PKCS #11 for programs that use keys in HSMs, and for keys in hardware devices
//	hsm           a software HSM: its state, its process, its protocol, and the client
//	api           the steps of every call: HTTP, signature, validation, policies, event
//	base          ARNs, errors, secrets, the clock, settings, files that survive a crash; cryptographic primitives in base/crypto
//	keywardtest   runs installations for tests; tests of the whole source tree in keywardtest/sourcetree
//
// Package command only assembles the tree of commands. Its groups (servers, hosts, backups, seals, trail, access, doctor, hsms, xks, drill,
// clock and load) do not import one another. They share cli, target, which finds the installation, and a few libraries.
//
// A request passes through wire/httpserver → wire → sigv4 → identity → kms (or cloudhsm, network) → keystore → hsm/hsmclient →
// hsm/hsmnode → hsm/hsmstate, and its event through audit → storage/events → storage/journal → cloudtrail. For an external key
// store, keystore goes on to api/xks → xksproxy → xksproxy/xkskeys. docs/development/architecture.md explains the design.
package keyward
