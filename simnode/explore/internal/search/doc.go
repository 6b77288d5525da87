// Package search decides which run comes next: it sees each recorded run, and gives the plans
// with one more fault or with one race decided the other way, the cheapest first.
//
// It is pure, and never judges a run. Open search.go first, then races.go.
package search
