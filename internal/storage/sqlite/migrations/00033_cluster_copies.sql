-- +goose Up
-- More about the backups of clusters. It is not in their records, because earlier programs drop unknown members when they change one.
CREATE TABLE cluster_copy (
    id       TEXT PRIMARY KEY, -- of the backup
    serial   INTEGER NOT NULL, -- orders the backups of a cluster; 0 if unknown
    kind     TEXT NOT NULL,
    manifest BLOB NOT NULL -- sealed; empty if unknown
) STRICT;
