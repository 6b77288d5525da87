// Package rowsample holds some rows of a table for the planner's estimates, and remembers what was
// counted in them. Package mvcc draws the rows, and gives one Sample to all statements until they change.
//
// It knows nothing of versions or of plans. Open sample.go.
package rowsample
