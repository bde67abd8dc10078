// Package trail has the commands for the audit logs of the installation and its HSMs.
package trail
