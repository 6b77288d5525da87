// Package jsonpath has the values of PostgreSQL's type jsonpath: it reads a path, checks it
// and writes it as jsonpath_out does. The grammar is that of PostgreSQL 15. Package
// jsons runs paths. Begin with node.go.
package jsonpath
