-- +goose Up
-- The proof that keyward has written a row (sqlstore/proof.go). Earlier releases ignore it, and nobody demands it while they can run.
ALTER TABLE kms_key ADD COLUMN proof BLOB NOT NULL DEFAULT x'';
ALTER TABLE kms_alias ADD COLUMN proof BLOB NOT NULL DEFAULT x'';
ALTER TABLE kms_grant ADD COLUMN proof BLOB NOT NULL DEFAULT x'';
ALTER TABLE kms_discard ADD COLUMN proof BLOB NOT NULL DEFAULT x'';
ALTER TABLE kms_test_ciphertext ADD COLUMN proof BLOB NOT NULL DEFAULT x'';
ALTER TABLE account ADD COLUMN proof BLOB NOT NULL DEFAULT x'';
ALTER TABLE account_alias ADD COLUMN proof BLOB NOT NULL DEFAULT x'';
ALTER TABLE iam_entity ADD COLUMN proof BLOB NOT NULL DEFAULT x'';
ALTER TABLE iam_policy ADD COLUMN proof BLOB NOT NULL DEFAULT x'';
ALTER TABLE iam_provider ADD COLUMN proof BLOB NOT NULL DEFAULT x'';
ALTER TABLE iam_instance_profile ADD COLUMN proof BLOB NOT NULL DEFAULT x'';
ALTER TABLE iam_revocation ADD COLUMN proof BLOB NOT NULL DEFAULT x'';
ALTER TABLE access_key ADD COLUMN proof BLOB NOT NULL DEFAULT x'';
ALTER TABLE sign_in ADD COLUMN proof BLOB NOT NULL DEFAULT x'';
ALTER TABLE session ADD COLUMN proof BLOB NOT NULL DEFAULT x'';
ALTER TABLE setting ADD COLUMN proof BLOB NOT NULL DEFAULT x'';
ALTER TABLE key_store ADD COLUMN proof BLOB NOT NULL DEFAULT x'';
ALTER TABLE unclaimed_backing_key ADD COLUMN proof BLOB NOT NULL DEFAULT x'';
ALTER TABLE cluster ADD COLUMN proof BLOB NOT NULL DEFAULT x'';
ALTER TABLE backup ADD COLUMN proof BLOB NOT NULL DEFAULT x'';
ALTER TABLE cluster_copy ADD COLUMN proof BLOB NOT NULL DEFAULT x'';
