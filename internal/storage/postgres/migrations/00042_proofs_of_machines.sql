-- +goose Up
-- See 00037.
ALTER TABLE hsm_place ADD COLUMN proof BYTEA NOT NULL DEFAULT '';
ALTER TABLE hsm_report ADD COLUMN proof BYTEA NOT NULL DEFAULT '';
-- A request is for one process, and has a number that its sender uses once. Nodes of earlier releases leave these columns empty.
ALTER TABLE hsm_call ADD COLUMN recipient TEXT NOT NULL DEFAULT '', ADD COLUMN sender TEXT NOT NULL DEFAULT '',
    ADD COLUMN number BIGINT NOT NULL DEFAULT 0, ADD COLUMN proof BYTEA NOT NULL DEFAULT '', ADD COLUMN reply_proof BYTEA NOT NULL DEFAULT '';
