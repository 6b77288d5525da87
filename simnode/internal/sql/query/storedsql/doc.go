// Package storedsql works on the SQL that descriptors keep: defaults, checks, index
// expressions, trigger conditions and the queries of views.
//
// It owns the binding of names in such text, the renaming of its columns, and its description
// as PostgreSQL would print it. It never stores or evaluates anything.
//
// Open bind.go first.
package storedsql
