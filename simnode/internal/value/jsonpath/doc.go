// Package jsonpath has the values of PostgreSQL's type jsonpath: it reads a path, checks it
// and writes it as jsonpath_out does. The grammar is that of PostgreSQL 15, with the methods of 17. Package
// jsons runs paths. Begin with node.go.
//
// github.com/theory/sqljson 0.4.0 isn't used. It computes with Go's numbers (5 / 2 is 2, and 1.50 loses its zero),
// doesn't keep the order of an object's keys, and can't refuse the methods of 17 for an earlier version.
package jsonpath
