// Package tidy holds the repository to its own rules, as an ordinary test, so
// that "go test ./..." is also the lint.
//
// It owns the rules that no general linter knows: which package may import
// which (arrows.go), how deep functions may nest (nesting.go),
// that a field's comment begins with its name (fields.go), that exported names are documented, that
// every goroutine says what ends it (prose.go), and that nothing sleeps to synchronise (sleeps.go).
// The client uses unsafe only for system calls (unsafe.go), and searches no statement for
// substrings (substrings.go). In public packages, go doc must show every type (publicapi.go), and
// comments must have working links and compiled code (packagedoc.go). Each check is a function from
// parsed files to findings, tested on planted violations. The manual must quote the client's
// messages exactly (troubleshooting.go).
//
// It never rewrites code and has no exceptions list for single places: a rule
// that is wrong is changed here. Open tidy_test.go first.
package tidy
