-- +goose Up
-- Only PostgreSQL has nodes. From 43 on, a number means the same schema in both databases.
SELECT 1;
