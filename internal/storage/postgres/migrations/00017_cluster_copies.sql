-- +goose Up
-- More about the backups of clusters. It is not in their records, because earlier programs drop unknown members when they change one.
CREATE TABLE cluster_copy (
    id       TEXT COLLATE "C" PRIMARY KEY, -- of the backup
    serial   BIGINT NOT NULL, -- orders the backups of a cluster; 0 if unknown
    kind     TEXT NOT NULL,
    manifest BYTEA NOT NULL -- sealed; empty if unknown
);
ALTER TABLE cluster_copy ALTER manifest SET STORAGE EXTERNAL; -- sealed data cannot be compressed
