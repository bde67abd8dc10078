// Package target finds the installation that a command works on, and the credentials for it.
//
// A command declares its [Needs], and [Run] chooses a [Target]: the installation of the pod, the installed
// service, or what the flags and the shell specify. For the service, it also drops root's privileges.
// The package knows flags such as --data and --database, but no command.
package target
