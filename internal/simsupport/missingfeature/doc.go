// Package missingfeature reports a feature that the simulator lacks, after an exception handler of
// PL/pgSQL has caught its error. The handler then takes a path that it wouldn't take on PostgreSQL,
// and may store a wrong value.
//
// The package owns the wording of the warning, the mark by which a client recognises it, and the list
// that lets a tool print it once. It never decides what is missing. Open missingfeature.go.
package missingfeature
