package check

// Version is the version of a Report's JSON. A change that a reader must not ignore raises it.
const Version = 1

// Report is the result of a comparison. Its JSON is the output of mesh check --json.
type Report struct {
	Version int `json:"version"`
	// Equal is set if nothing differs, and the rows of all replicated tables were compared on all servers.
	Equal bool `json:"equal"`
	// Writer is the server with which the others were compared.
	Writer      string       `json:"writer"`
	Servers     []string     `json:"servers"`
	Differences []Difference `json:"differences"`
	// Tables has the replicated tables, and LocalTables those that no server publishes, whose rows weren't compared.
	Tables      []Table  `json:"tables"`
	LocalTables []string `json:"local_tables"`
	// LongestLockMillis is the longest time for which the comparison has held up the writes to a table.
	LongestLockMillis int64 `json:"longest_lock_ms"`
}

// Difference is one way in which a server differs from another.
type Difference struct {
	// Kind is a schema.Kind, "subscription", "sequence" or "rows".
	Kind string `json:"kind"`
	// Table names the table, type or sequence, if the difference concerns only one.
	Table string `json:"table,omitempty"`
	// Servers has the server that differs, and then the one from which it differs, if any.
	Servers []string `json:"servers"`
	// What is a sentence without its period.
	What string `json:"what"`
	Keys
}

// Keys has examples of the rows that differ, by their keys: rows that a server lacks, rows that only it has, and rows with
// other values there.
type Keys struct {
	Missing []string `json:"missing_keys,omitempty"`
	Extra   []string `json:"extra_keys,omitempty"`
	Changed []string `json:"changed_keys,omitempty"`
}

// Result says what the comparison of a table's rows has found.
type Result string

// The results of a table. A table that differs on one server and wasn't compared on another is Different.
const (
	Equal       Result = "equal"
	Different   Result = "different"
	NotCompared Result = "not compared"
)

// Table is the result for one table's rows.
type Table struct {
	Name   string `json:"name"`
	Result Result `json:"result"`
	// Rows is the writer's count, or 0 if it wasn't read.
	Rows int64 `json:"rows"`
	// Reason says why the rows weren't compared on all servers.
	Reason string `json:"reason,omitempty"`
}
