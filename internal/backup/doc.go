// Package backup writes an installation into one encrypted file, restores it from there, and checks such files.
//
// A file is a compressed tar archive in the encryption of base/backupfile. It has a copy of the database, always in SQLite's format, and the
// operator's files for key stores. It has no HSMs: a restored installation creates them from the clusters' own backups, which are in the
// database.
//
//	backup.go    Write: the steps of a backup
//	origin.go    the differences between `keyward up` and `keyward serve` during a backup
//	database.go  copies of SQLite and PostgreSQL databases
//	series.go    the file's name and place, and the removal of old files
//	archive.go   the file's content: writing and extracting
//	restore.go   Restore: the steps of a restore
//	settle.go    the changes to a restored database
//	check.go     Check: a trial restore that opens every key
//	scratch.go   temporary directories
package backup
