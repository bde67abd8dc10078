-- +goose Up
-- The format in which a key writes ciphertexts (keys.Format). Integrity tags omit zeros, so existing tags stay valid.
ALTER TABLE kms_key ADD COLUMN ciphertext_format BIGINT NOT NULL DEFAULT 0;
