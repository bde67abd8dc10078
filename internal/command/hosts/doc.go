// Package hosts has the commands that manage the systemd service: setup, and the hooks of the package.
package hosts
