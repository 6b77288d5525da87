// Package hstore has the values of the extension hstore, sets of keys with a text or NULL each:
// their text and binary forms and their order. Their functions are in package
// extensions. Errors are *sqlerr.Error. Open map.go first.
package hstore
