// Package decision decides what a failed attempt means: its outcome, whether and where
// another attempt may follow, and what it says about the node.
//
// [Decide] is a pure function of [Facts], and no caller amends its result. If it needs a
// fact that costs a query, it says so, and the caller calls it again with the answer.
// Statements, batches, COPY, transactions and the commit fence all use it. It never counts
// attempts or looks at the time: such limits can only cancel a retry that it has allowed.
//
// Open decide.go first. outcome.go has the rules for the outcome, and retry.go those for
// another attempt. Package sqlstate has the table of error codes that both start from. work.go
// decides about a whole closure of RunTx or Retry: [DecideTx] which error it reports, and
// [DecideRerun] whether it is called again.
package decision
