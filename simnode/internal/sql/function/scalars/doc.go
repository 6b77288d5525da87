// Package scalars has the functions of the small types: addresses of networks, bit strings,
// money, bytea, character(n), name, identifiers, and ranges; and the hashes of all of them.
//
// It computes nothing about values that their own packages can: netaddr, bitstring, money and ranges.
// Open table.go first.
package scalars
