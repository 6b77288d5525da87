// Package pgxfield reaches unexported fields of pgx: three without which its interfaces
// can't be implemented outside it, the loaders of client certificates, and the buffers of a
// batch. Each is found by reflection, by its name and type. If pgx changes one, Check fails,
// and no cluster can be opened.
package pgxfield
