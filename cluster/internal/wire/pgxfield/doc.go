// Package pgxfield reaches unexported fields of pgx: three without which its interfaces
// can't be implemented outside it, and the buffers of a batch. Each is found by reflection
// and used only if it has the expected type. TestAsPgxpool in package cluster, or
// TestPoolAllocations in package driver, fails if pgx changes one.
package pgxfield
