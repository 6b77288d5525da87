// Package explore finds a program's database bugs without an assertion. It runs the program under
// every failure that a statement can meet, and several copies of it in every order that can differ.
// It compares each run with runs in which nothing failed and the copies came one after the other.
//
// In a Go test, call simtest.Explore; for a program in any language, run "anywriter explore". Both
// are shells around Run, which takes a Config and returns a report.Report. docs/explore.md says
// what is tried and what counts as a finding.
//
// This package has the loop and the databases. The search, the oracles and the masks are pure
// packages below internal/, and package stage runs each plan. Open explore.go first.
package explore
