-- +goose Up
-- See 00037.
ALTER TABLE setting ADD COLUMN proof BYTEA NOT NULL DEFAULT '';
