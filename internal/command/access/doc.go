// Package access has the commands for accounts, credentials, sign-in, permissions and seed files.
package access
