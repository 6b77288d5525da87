// Package relation creates and changes relations: tables with their columns and
// constraints, indexes, sequences and views.
//
// It owns the draft of a table while a command works on it, and the rewriting of its rows;
// layout.go decides when they can stay.
// It never decides what a DROP takes along: package define, which dispatches all
// definitions, does.
//
// Open command.go first, then draft.go and table.go.
//
// If a change fails for several partitions or keys, the error may name another of them than PostgreSQL's.
package relation
