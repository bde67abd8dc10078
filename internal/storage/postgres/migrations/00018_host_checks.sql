-- +goose Up
-- What a machine has found wrong with its address, and which others it does not reach, as JSON. Empty if it has found nothing.
ALTER TABLE hsm_host ADD COLUMN checked TEXT NOT NULL DEFAULT '';
