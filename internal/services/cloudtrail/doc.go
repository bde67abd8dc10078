// Package cloudtrail is the audit trail. It packs CloudTrail's records into searchable segments, implements
// LookupEvents, delivers log and digest files in CloudTrail's directory structure, and verifies them.
//
// A record has three stages. Storage first stores it with its call, as a line (package audit). In the background,
// lines are packed into compressed segments. The same transaction deletes the lines, so each record exists exactly
// once. Finally, the records are written to log files, whose hashes are listed in signed digests. Each digest contains
// the signature of the previous one. Segments can be searched for 90 days, or for Limits.Days (boundary.go). Files remain for ever, or for Config.Days.
//
// Segments with many keys or callers are indexed later, in batches (deferred.go).
//
// Small segments are merged later (merge.go), but only up to a size: a search reads whole segments, and one for a rare event should not
// read a thousand others. Merging is not a part of delivery, because a node may deliver no files, and the files of earlier releases are
// already written. Instead, it keeps the order of the records in each file. The time in event IDs replaces an index of them, which would have
// to grow with each event in a random place.
//
// A reader can also follow the records of all accounts as a stream (stream.go). It keeps its own position, so requests never wait for it.
// Events that would otherwise be lost wait for the readers that have a name (exporters.go).
//
// Records never change once they are stored. Files never change once they are written.
package cloudtrail
