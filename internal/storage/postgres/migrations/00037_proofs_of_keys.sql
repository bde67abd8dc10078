-- +goose Up
-- The proof that keyward has written a row (sqlstore/proof.go). Earlier releases ignore it, and nobody demands it while they can run.
-- The tables are spread over several migrations, so that each holds few locks.
ALTER TABLE kms_key ADD COLUMN proof BYTEA NOT NULL DEFAULT '';
ALTER TABLE kms_alias ADD COLUMN proof BYTEA NOT NULL DEFAULT '';
ALTER TABLE kms_grant ADD COLUMN proof BYTEA NOT NULL DEFAULT '';
ALTER TABLE kms_discard ADD COLUMN proof BYTEA NOT NULL DEFAULT '';
ALTER TABLE kms_test_ciphertext ADD COLUMN proof BYTEA NOT NULL DEFAULT '';
