// Package dedup tells whether an anomaly has been reported before, for a search that keeps going.
// Two anomalies are the same if one change of the program would fix both: they share an unchecked
// error, a retry loop or the table of a race. Or they have the same kind, differ in the same columns,
// and concern the same statement. The order of the copies, the place of the fault and the ending of a
// cut don't count.
//
// It is pure, and never judges a run. Open dedup.go first.
package dedup
