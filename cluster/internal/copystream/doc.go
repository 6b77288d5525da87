// Package copystream turns a pgx.CopyFromSource into the binary format of COPY, and knows
// how much of the source was read. That decides whether a failed COPY can be tried again,
// and whether it can have been committed. It does no I/O.
package copystream
