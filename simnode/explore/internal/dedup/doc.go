// Package dedup turns the anomalies of many runs into one finding for each cause.
//
// A [Set] tells whether a search has reported an anomaly before. Two anomalies are the same if one change
// of the program would fix both: they share an unchecked error, a retry loop or the table of a race. Or
// they have the same kind, differ in the same columns, and concern the same statement.
//
// Each experiment of a sweep has its own Set, so no experiment's result depends on another's. [Group]
// then joins their anomalies by the statement that is at fault, ranks the groups, and applies a baseline.
//
// It is pure, and never judges a run. Open dedup.go first. baseline.go says what a baseline accepts.
package dedup
