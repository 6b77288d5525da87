// Package bitstring has the values of the types bit and bit varying: their text and binary
// forms, their order, and what is done with them.
//
// It owns no functions of SQL; package scalars calls it. Errors are *sqlerr.Error.
package bitstring
