// Package explain turns a verdict into a report.Finding: a title, the cause, the steps of the run,
// the rows that differ and the usual fix.
//
// It is pure, and never changes a verdict. Open explain.go first.
package explain
