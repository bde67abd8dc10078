package server

import "net/http"

// ReadyCauseHeader identifies the cause of a failed health check, so that clients do not have to
// parse the response body. A call that fails because of a full disk has the header, too.
const ReadyCauseHeader = "Keyward-Not-Ready"

// Values of ReadyCauseHeader.
const (
	CauseDatabase      = "database"
	CauseEmptyDatabase = "empty-database"
	CauseDiskFull      = "disk-full"
	CauseOther         = "other"
)

// Reasons for a failed health check that concern the database.
const (
	databaseDown       = "the database does not answer"
	waitingForDatabase = "this node is starting and is waiting for the database"
	databaseEmpty      = "the database is empty, and this node is waiting for a restore"
)

// setFailureCause implements wire.Config.Explain. A later health check may not reveal a full disk:
// another node may answer it, and a nearly full disk has room whenever a journal file is freed.
func setFailureCause(header http.Header, failure error) {
	if isDiskFull(failure) {
		header.Set(ReadyCauseHeader, CauseDiskFull)
	}
}

func setReadyCause(header http.Header, reason string) {
	switch reason {
	case databaseDown, waitingForDatabase:
		header.Set(ReadyCauseHeader, CauseDatabase)
	case databaseEmpty:
		header.Set(ReadyCauseHeader, CauseEmptyDatabase)
	case DiskFull:
		header.Set(ReadyCauseHeader, CauseDiskFull)
	default:
		header.Set(ReadyCauseHeader, CauseOther)
	}
}
