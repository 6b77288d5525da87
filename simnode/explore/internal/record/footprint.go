package record

import "time"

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
	// Updated has the sorted columns, as table.column, whose values have changed in more than a time.
	Updated []string
	// Grown has the tables that have gained rows and lost none.
	Grown []string
	// LastError describes the last SQL error, or is "".
	LastError string
	// Sent counts the statements that have read or written data, and Calls the calls of stubs.
	Sent, Calls int
	// IsComplete is set if such a request was seen to do nothing more after its response.
	IsComplete bool
	// Late is the part of the work that has followed the response after a pause.
	Late LateWork
}

// LateWork is work that has followed a response. A poller whose period is longer than the recording may
// have done it instead of the request, so only a replay shows that it is the request's.
type LateWork struct {
	// Statements has its shapes, and Effects is its share of Footprint.Effects.
	Statements []uint32
	Effects    int
	// Delay is the time from the response to its end.
	Delay time.Duration
}
