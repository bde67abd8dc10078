// Package seals has the commands for the root key and its seals, and for the secrets and records that it protects.
package seals
