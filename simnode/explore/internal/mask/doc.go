// Package mask compares what two runs have left, apart from what differs between any two runs:
// times, random ids, the values of sequences, and what the user ignores.
//
// It learns from repeated runs which tokens of a column vary, and hides only those. A hidden id is
// named by the rows in which it stands, so a reference to the wrong row still shows. A hidden
// amount is compared by the change that a run makes to it.
//
// It is pure, and doesn't know what a difference means. Open masks.go first, then form.go.
//
// A time is compared by its distance from the start of the run, in hours. Reports show the change of a hidden
// amount as "initial-10". Each sequence of the schema is moved to a range of its own, so its values are recognised
// anywhere. The values of a sequence that the program creates are recognised only in the column whose default it
// is.
package mask
