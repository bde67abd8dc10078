-- +goose Up
-- The proof of client_key. It is NULL if the node's release writes no proofs.
ALTER TABLE node ADD COLUMN proof BYTEA;
