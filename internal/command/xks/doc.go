// Package xks has the commands for external key stores and their proxy.
package xks
