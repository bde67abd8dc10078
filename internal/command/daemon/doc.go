// Package daemon has what the commands that run a server share: the configuration file, dropping root's
// privileges, and the start under a service manager.
package daemon
