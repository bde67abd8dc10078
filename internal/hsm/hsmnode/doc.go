// Package hsmnode implements the process of one HSM: the state machine of package hsmstate, replicated among the HSMs of a
// cluster by Raft, with three TLS ports and a directory of sealed files.
//
// Files:
//
//   - main.go, boot.go, folder.go: start of the process; loss.go: detection of lost votes and log entries;
//   - device.go, seal.go: the HSM's own state, and the keys that seal everything;
//   - certificate.go, trust.go: certificates of the ports, and verification of clients; peerkey.go: the key that no copy of an HSM has;
//   - group.go, state.go, stream.go: Raft, its state machine and its transport; compact.go: snapshots by size;
//   - inbox.go: guards against stalled followers; warnings.go: Raft's log messages;
//   - purge.go: removal of deleted keys from the log and the snapshots;
//   - boundlog.go, segments.go: the replication log on disk; announce.go: prompt notice of commits to followers;
//   - propose.go: replicated changes; expiry.go: their deadlines; signal.go: waiting for a change;
//   - peer.go: requests between HSMs; member.go: membership of the group;
//   - port.go: limits of a port's connections; serve.go: a connection and its calls;
//   - client.go, login.go, user.go, key.go, crypto.go, wrapping.go, replicate.go: requests of clients;
//   - hasher.go: password hashes;
//   - session.go: sessions of lost connections;
//   - manage.go: requests of the control plane; manifest.go: lists of keys for it; readonly.go: a closed installation;
//   - backup.go, restore.go: backups of the cluster; openbackup.go: an HSM in memory, to check a backup;
//   - inspect.go: a process that only reads a backup, or the directory of a stopped HSM;
//   - auditlog.go: the log of management commands; auditspace.go: its files; auditnote.go: its records.
//
// Key material is in the clear only in this process's memory, inside prepared ciphers. Everything that is written to
// the log, to snapshots or to the device file is sealed first, under keys that only the HSMs have.
//
// Only the command that starts the process and checks of backups may use this package.
package hsmnode
