// Package backups has the commands that write, restore and search backups, and the hooks of the Helm chart.
package backups
