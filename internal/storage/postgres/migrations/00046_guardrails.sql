-- +goose Up
-- Service control policies and resource control policies (identity.ControlPolicy).
CREATE TABLE org_policy (
    id          TEXT COLLATE "C" PRIMARY KEY,
    kind        TEXT NOT NULL,
    name        TEXT NOT NULL,
    description TEXT NOT NULL,
    document    TEXT NOT NULL,
    tags        TEXT NOT NULL,
    proof       BYTEA NOT NULL
) WITH (vacuum_truncate = false, toast.vacuum_truncate = false);

-- The organization's root, and those accounts that differ from the default (identity.Target).
CREATE TABLE org_target (
    id          TEXT COLLATE "C" PRIMARY KEY,
    scps        TEXT    NOT NULL,
    rcps        TEXT    NOT NULL,
    tags        TEXT    NOT NULL,
    email       TEXT    NOT NULL,
    access_role TEXT    NOT NULL,
    closed_ms   BIGINT  NOT NULL,
    reopened_ms BIGINT  NOT NULL,
    proof       BYTEA NOT NULL
) WITH (vacuum_truncate = false, toast.vacuum_truncate = false);
