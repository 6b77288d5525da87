package ast

// Utility is a command of the session's own that has a tag like any other.
type Utility interface {
	Node
	// Tag is the command tag, by which messages name the command, too.
	Tag() string
}

// Option is one option of a command, as in WITH (FORMAT csv, HEADER).
type Option struct {
	At
	Name string
	// Given is false for an option without a value.
	Given  bool
	Value  string
	List   []string // of names
	Star   bool     // the value is *
	Number bool     // the value is a number
}

// Copy is COPY. One of Table and Query is set.
type Copy struct {
	Table   TableName
	Columns []string
	Query   *Statement
	From    bool
	// Server says that the data lie in a file of the server or go through a program there.
	Server  bool
	Options []Option
	// Where is the condition of COPY FROM as text, "" for none.
	Where string
}

// Declare is DECLARE CURSOR.
type Declare struct {
	Name             string
	Hold             bool
	Scroll, NoScroll bool
	Binary           bool
	Query            Statement
}

// FetchFrom says where a FETCH counts from.
type FetchFrom uint8

// The directions.
const (
	FetchUnknown FetchFrom = iota
	FetchForward
	FetchBackward
	FetchAbsolute
	FetchRelative
)

// FetchAll is the count of FETCH ALL.
const FetchAll = 1<<63 - 1

// Fetch is FETCH and MOVE.
type Fetch struct {
	Name  string
	From  FetchFrom
	Count int64
	Move  bool
}

// CloseCursor is CLOSE. Name "" means ALL.
type CloseCursor struct{ Name string }

// Listen is LISTEN.
type Listen struct{ Channel string }

// Unlisten is UNLISTEN. Channel "" means *.
type Unlisten struct{ Channel string }

// Notify is NOTIFY.
type Notify struct{ Channel, Payload string }

// LockTable is LOCK TABLE. Mode is the number that PostgreSQL gives to the lock, from 1 for
// ACCESS SHARE to 8 for ACCESS EXCLUSIVE.
type LockTable struct {
	Only   []bool // for each of Tables: without its heirs
	Tables []TableName
	Mode   int
	NoWait bool
}

// Maintenance is VACUUM, ANALYZE, REINDEX, CLUSTER and CHECKPOINT: nodes that keep their
// data in memory have nothing to do for them.
type Maintenance struct {
	Command string
	Tables  []MaintainedTable
	// Alone names the command if it cannot run inside a transaction block.
	Alone string
	// Index is set if Tables names an index.
	Index bool
	// Analyze is set if columns may be named.
	Analyze bool
	// Full and SkipLocked are the options FULL and SKIP_LOCKED.
	Full, SkipLocked bool
	// NoTables is the option ONLY_DATABASE_STATS.
	NoTables bool
	// Before16 is the response of an older version to an option of 16, or nil.
	Before16 error
	// Using is the index of CLUSTER; Schema and Database are those of REINDEX.
	Using, Schema, Database string
}

// MaintainedTable is a table of a Maintenance, with the columns that ANALYZE shall look at.
type MaintainedTable struct {
	TableName
	Columns []string
}

// Explain is EXPLAIN.
type Explain struct {
	Query   Statement
	Options []Option
}

func (*Copy) command()        {}
func (*Declare) command()     {}
func (*Fetch) command()       {}
func (*CloseCursor) command() {}
func (*Listen) command()      {}
func (*Unlisten) command()    {}
func (*Notify) command()      {}
func (*LockTable) command()   {}
func (*Maintenance) command() {}
func (*Explain) command()     {}

// Tag implements Utility.
func (c *Copy) Tag() string {
	if c.From {
		return "COPY FROM"
	}
	return "COPY"
}

// Tag implements Utility.
func (*Declare) Tag() string { return "DECLARE CURSOR" }

// Tag implements Utility.
func (f *Fetch) Tag() string {
	if f.Move {
		return "MOVE"
	}
	return "FETCH"
}

// Tag implements Utility.
func (c *CloseCursor) Tag() string {
	if c.Name == "" {
		return "CLOSE CURSOR ALL"
	}
	return "CLOSE CURSOR"
}

// Tag implements Utility.
func (*Listen) Tag() string { return "LISTEN" }

// Tag implements Utility.
func (*Unlisten) Tag() string { return "UNLISTEN" }

// Tag implements Utility.
func (*Notify) Tag() string { return "NOTIFY" }

// Tag implements Utility.
func (*LockTable) Tag() string { return "LOCK TABLE" }

// Tag implements Utility.
func (m *Maintenance) Tag() string { return m.Command }

// Tag implements Utility.
func (*Explain) Tag() string { return "EXPLAIN" }
