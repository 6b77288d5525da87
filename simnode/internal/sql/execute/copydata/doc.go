// Package copydata reads and writes the data of COPY in its three formats: text, csv and
// binary, as the PostgreSQL manual describes them under COPY.
//
// It owns the options, the cutting of data into rows and fields, and their writing. It
// knows no types and no tables: fields are texts, or the binary form of values.
//
// Open options.go first.
package copydata
