package hook

import "strings"

// Access is the use of some rows, of a range of an index, or of an advisory lock.
type Access struct {
	// Key stands for all that begins with it: a table, a part of an index, one row. The empty
	// key stands for everything, and is that of a schema change. Keys have no other meaning.
	Key  string
	Mode Mode
}

// Mode is the kind of an Access.
type Mode uint8

// The modes of an Access.
const (
	ModeUnknown Mode = iota
	// Read looks at committed rows.
	Read
	// Share takes a lock that others may share.
	Share
	// Lock takes an exclusive lock, as a write does until its commit.
	Lock
	// Write publishes a change.
	Write
)

// Conflicts reports whether the order of two accesses can matter.
func (a Access) Conflicts(b Access) bool {
	weak, strong := min(a.Mode, b.Mode), max(a.Mode, b.Mode)
	if strong != Write && (strong != Lock || weak == Read) {
		return false
	}
	return strings.HasPrefix(a.Key, b.Key) || strings.HasPrefix(b.Key, a.Key)
}

// Value is a value as PostgreSQL writes it as text, with DateStyle ISO and TimeZone UTC.
type Value struct {
	Text string
	Null bool
}

// Table describes a table.
type Table struct {
	// Name is qualified by the schema, unless that is public. A partition is a table of its own.
	Name    string
	Columns []Column
}

// Column describes a column of a Table.
type Column struct {
	Name string
	// Key is set for the columns of the primary key.
	Key bool
}

// Change is what a commit has done to one row. Old is nil for a new row, New for a deleted one.
type Change struct {
	Table    *Table
	Old, New []Value
}

// Contents is a table with all its rows, in any order.
type Contents struct {
	Table *Table
	Rows  [][]Value
}

// Dump is the committed state of a database.
type Dump struct {
	// Tables has every table of the users that isn't temporary.
	Tables []Contents
	// Schema has a line for each table, column, index, constraint, view, function and type of the
	// users, such as "column orders.total numeric not null". No line has an OID.
	Schema []string
}

// Locks says what sessions wait for and hold.
type Locks struct {
	// Waiting gives, by the PID of each session that waits for a lock, the PIDs that it waits for.
	Waiting map[uint32][]uint32
	// Advisory gives, by PID, how many advisory locks a session holds.
	Advisory map[uint32]int
}
