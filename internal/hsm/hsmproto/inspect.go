package hsmproto

// Inspection makes an HSM process read a copy of a cluster instead of running an HSM. The process opens no port. It writes one BootHello with
// Ready and Inspected, or with Error, and exits. BootHellos with Reads may come first. Of the BootConfig it needs:
//
//   - for a backup: Backup, Mode, ProviderShare and ManufacturerShares. BootHello.BadBackup is set as for CreateRestore.
//   - for the directory of a stopped HSM: Dir and that HSM's PlatformSecret, but no ids. The directory may have been moved, and does not
//     change. The process replays a copy of its log to the end, as a takeover does. If the log or its metadata is gone, BootHello.Loss is set,
//     unless AcceptLoss is. A log that was cut short only has a lower Progress.
type Inspection struct {
	// Scratch is a directory for the copy of Dir, which no other process uses. The process empties it first, and removes it in the end.
	Scratch string `json:"scratch,omitempty"`
	// Backup also makes a backup of Dir. That needs HsmType, Mode, ProviderShare and ManufacturerShares, and an initialized cluster.
	Backup bool `json:"backup,omitempty"`
	// Export also exports keys of BootConfig.Backup.
	Export *Export `json:"export,omitempty"`
	// AuditFrom reads the audit log of Dir from this sequence number on, instead of its keys.
	AuditFrom *uint64 `json:"auditFrom,omitempty"`
}

// InspectedRecords is the number of audit records that an Inspection returns, unless the log ends first.
const InspectedRecords = 10_000

// Inspected is the result of an Inspection.
type Inspected struct {
	// Manifest has a Progress only for the directory of an HSM that has joined its cluster. That Progress is at least the last one that the HSM
	// has reported, unless the directory is damaged or an old copy. An HSM that has not joined may have some keys nevertheless.
	Manifest Manifest `json:"manifest"`
	// Records are those of Inspection.Export, in its order.
	Records [][]byte `json:"records,omitempty"`

	// The members below are set only for a directory. The ids are empty if the HSM's creation did not get far enough to store them.
	HsmID         string `json:"hsmId,omitempty"`
	ClusterID     string `json:"clusterId,omitempty"`
	IncarnationID string `json:"node,omitempty"`
	// Audit is the result of Inspection.AuditFrom, which sets only this and the ids.
	Audit []AuditRecord `json:"audit,omitempty"`
	// Initialized is true if the directory has the cluster's certificate. No backup can be made without it.
	Initialized bool `json:"initialized,omitempty"`
	// Backup is the sealed backup, if Inspection.Backup is set. Manifest is exactly its manifest.
	Backup []byte `json:"backup,omitempty"`
	// Share is set with Backup if BootConfig.ManufacturerShares is empty. It is a new share, as in CreateShareReply, without which Backup
	// does not open.
	Share []byte `json:"share,omitempty"`
}
