// Package copystream sends a pgx.CopyFromSource in the binary format of COPY, and knows
// how much of the source was read. That decides whether a failed COPY can be tried again,
// and whether it can have been committed. history.go finds a source that an earlier attempt of a
// transaction has used up. Begin with send.go.
package copystream
