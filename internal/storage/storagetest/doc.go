// Package storagetest tests storage engines. The tests of each engine call Databases with a function that opens an empty database.
package storagetest
