package record

// Footprint is what a service has done in its database during one recorded request.
type Footprint struct {
	// Image names the state of the database before the request, and End the state after it.
	Image, End int
	// Statements has the sorted shapes of the statements that have read or written data.
	Statements []uint32
	// Keys has the short values by which those statements have looked rows up, and the keys of changed rows.
	Keys []string
	// Reads and Writes have the keys of hook.Access, or the names of tables on a PostgreSQL server. Writes
	// leaves out the commits that have only refreshed a time.
	Reads, Writes []string
	// Effects counts the commits of Writes, and the calls of stubs.
	Effects int
	// Refreshes is set if a commit has only refreshed a time, such as that of a token's last use.
	Refreshes bool
	// Refreshed has the columns of those times, as table.column, and RefreshedKeys what Writes leaves out.
	Refreshed, RefreshedKeys []string
	// Grown has the tables that have gained rows and lost none.
	Grown []string
	// LastError describes the last SQL error, or is "".
	LastError string
}
