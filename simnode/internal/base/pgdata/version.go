package pgdata

// Version is a major version of PostgreSQL.
type Version int

// The versions that a cluster can have.
const (
	V15 Version = 15
	V16 Version = 16
)
