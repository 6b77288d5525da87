// Package netaddr has the values of the types inet, cidr, macaddr and macaddr8: their text
// and binary forms, their order and their arithmetic.
//
// It owns no functions of SQL; package scalars calls it. Errors are *sqlerr.Error.
// Open inet.go first.
package netaddr
