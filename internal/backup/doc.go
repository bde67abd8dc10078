// Package backup writes an installation into one encrypted file, restores it from there, and checks such files.
//
// A file has two compressed tar archives in the encryption of base/backupfile. The first one has a copy of the database, always in SQLite's
// format, and the operator's files for key stores. The second one has the events of that database, and the HSMs' audit logs. A file has no HSMs:
// a restored installation creates them from the clusters' own backups, which are in the database.
//
//	backup.go    Write: the steps of a backup
//	origin.go    the differences between `keyward up` and `keyward serve` during a backup
//	database.go  copies of SQLite and PostgreSQL databases
//	prove.go     the search for damage in the copy
//	auxiliary.go the files beside the database
//	verify.go    the check of a new file
//	series.go    the file's name and place
//	ownfiles.go  the files that a backup may replace or remove
//	outdated.go  removing or replacing them, unless they have the last copy of a key
//	lostkeys.go  the problems that a faithful file shares with its installation
//	storage.go   directories and buckets
//	versions.go  a bucket as it was at an earlier time
//	losses.go    backups that were deleted or overwritten in a bucket
//	archived.go  backups in a storage class that cannot be read
//	upload.go    writing to a bucket
//	continuous.go Job: a backup after every change
//	schedule.go  when a continuous backup is due
//	cost.go      the CPU time of a continuous backup
//	filewatch.go noticing that the destination has lost a file
//	retention.go which continuous backups are kept
//	undo.go      the older ones that can undo an accident
//	cleaner.go   removing the others, beside the job
//	pruner.go    the steps of that after a complete backup
//	lastcopies.go the files that it keeps for keys that the installation has lost
//	filecache.go what it has read, and how much it may read
//	filestore.go its view of a destination
//	repetitions.go which incomplete ones are kept
//	material.go  the key material by which both compare files
//	lender.go    the old cluster backups that a continuous backup omits
//	borrow.go    restoring those from a full backup
//	mount.go     noticing an unmounted destination
//	lineage.go   the order of files
//	notes.go     what every command says about a restore
//	describe.go  files and left-behind backups in words
//	history.go   the audit events for a restored continuous backup
//	record.go    the description of a file in its first header
//	hsmlogs.go   the audit logs of the HSMs
//	archive.go   the file's content: writing and extracting
//	settings.go  the server's settings in a file
//	passphrase.go the passphrase of a file
//	scan.go      ListDirectory: reading a directory of backups
//	listing.go   which of its files is the newest
//	neighbours.go the backups beside a restored file that it lacks
//	lacking.go   FindLacking: the same for an existing installation
//	restore.go   Restore: the steps of a restore
//	settle.go    the changes to a restored database
//	original.go  the changes since a backup, in what is left of its installation
//	newer.go     the revoked access that a restore would bring back
//	rootkey.go   the root key of a file, for the repair of root.key
//	trail.go     the files of a restored audit trail
//	check.go     Check: a trial restore that opens every key
//	manifests.go the keys of clusters in a check
//	restorekeys.go RestoreKeys: the repair of single keys
//	strandedkeys.go KeyReturn: the keys in a file that an installation lacks
//	candidates.go their records and key material
//	keysearch.go  combining several backups of a key
//	returnkeys.go sending them to the installation
//	search.go    SearchFiles: the files that contain a key
//	searchversions.go the same for earlier versions in a bucket
//	otherroots.go the same for files with a later root key
//	scratch.go   temporary directories
package backup
