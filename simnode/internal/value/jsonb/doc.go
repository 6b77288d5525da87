// Package jsonb has the values of PostgreSQL's jsonb and json.
// A Value is an item of jsonb, or a part of a json text with its own spelling; Text is a
// whole json text. The package reads and writes them, orders them as jsonb's btree does,
// and changes them by making new ones. What SQL functions do with NULLs, records and other
// types is package jsons' work. Begin with value.go.
package jsonb
