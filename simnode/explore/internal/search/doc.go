// Package search decides which run comes next. It sees each recorded run, and returns the plans with
// one more fault or with one race reversed. Plans with and without faults alternate.
//
// It is pure, and never judges a run. Open search.go first. faults.go lists and ranks the faults of a
// statement, and races.go finds the orders.
package search
