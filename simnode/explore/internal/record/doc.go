// Package record has the values that the parts of an exploration pass to each other: the Plan
// of a run, and the Run that came of it.
//
// It decides nothing and touches no cluster. Open plan.go first, then run.go.
//
// # Tokens
//
// A token names the order and the faults of one run, such as v6.a2b1.b-after-334bd0fc-1.pg18. Dots join its parts:
//
//   - "v6" says that the run has rows in the order of insertion. With "v1" to "v4" they come in the order of their
//     keys, as under older baselines and on DSQL. Such a token has the lowest version that can express the run:
//     version 2 adds the endings of a cut and "together", version 3 the fault 57014, and version 4 DSQL's faults
//     OC001, XX000 and afterXX000.
//   - "together", directly after the version, says that all requests are in flight before the first statement runs.
//   - "a2b1" says that copy 1 (a) takes two steps, and then copy 2 takes one. After that, each copy runs for as
//     long as it can. BEGIN, SET and similar statements aren't steps.
//   - "b-after-334bd0fc-1" is a fault of copy 2: 40001, 57014, before, after, within or lag. The statement is named
//     by the FNV-1a hash of its text without literals, and by its number among the statements with that text.
//     "-close", "-57P01" or "-kill" follows a fault before or after that isn't a reset.
//   - "idle" says that no fault meets a statement, and that the connections are closed after the response. Version
//     5 has only this token, and the order of keys.
//   - "pg18", at the end, is the simulated version of PostgreSQL. A token without that part was made with 15.
//
// In a test that explores more than once, the call's number and a colon come before the token. Package experiment
// describes the part that comes first if each request of an API is explored.
package record
