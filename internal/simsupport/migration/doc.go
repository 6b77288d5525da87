// Package migration turns files of SQL into the ordered steps that build a schema.
//
// It recognises a folder's migration tool from the layout and follows that tool's rules for which
// files count, their order, their down parts, their transactions and their session state. It also
// reads plain scripts and the output of pg_dump. It refuses what it can't follow, such as
// migrations in Go and templates that need values.
//
// The package reads only from an fs.FS. It never connects to a database; package sqlfile runs the
// steps. Open tools.go first, then read.go. config.go has the tools' settings.
package migration
