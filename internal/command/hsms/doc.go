// Package hsms has the commands for key stores, HSMs, their hosts, and PKCS #11.
package hsms
