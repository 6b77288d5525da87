// Package report holds the result of an exploration. A [Report] is plain data that marshals to
// and from JSON, and its [Finding] is nil if no bug was found:
//
//	var r report.Report
//	if err := json.Unmarshal(output, &r); err != nil {
//		log.Fatal(err)
//	}
//	if r.Finding != nil {
//		fmt.Println(r.Finding.Title)
//	}
//
// [github.com/anywriter/anywriter/simnode/explore.Run] returns a Report, and
// [Report.String] formats it for a reader.
//
// # Kinds of wrong data
//
// These kinds follow from a fault, and say how the run differs from the clean run:
//
//   - [WrittenTwice]: a write or a call takes effect more often than in the clean run. For example, the response to
//     COMMIT is lost, and the retry inserts a second order.
//   - [LostWrite]: the program reports success, but a write is missing. For example, it ignores the error of
//     COMMIT.
//   - [FailedCheck]: a read fails, and the program then does what that read should have prevented. For example, the
//     lookup of a ban fails, and the banned user's post is saved.
//   - [PartialResult]: the program takes the first rows of a result for all of them. For example, a loop over rows
//     doesn't check rows.Err, so a total is too low.
//   - [StaleRead]: the program acts on a lagging node's response, which lacks its own last commit. For example, it
//     doesn't find the user that it has just created, and creates another.
//   - [WrongResult]: the rows are right, but the program's output or response differs. For example, it prints a
//     balance of 0 after a failed query.
//   - [WrongRows]: the rows differ in any other way. For example, the program stores a default in place of a value
//     that it couldn't read. If only a call of a stub differs, the title is "wrong call".
//   - [WrongAfterError]: the program reports an error, and leaves rows that the clean run never had. For example,
//     the response to a credit is lost, and the program undoes the debit although the credit took effect.
//
// These kinds follow from a race. A serial order runs the copies one after the other.
//
//   - [LostUpdate]: two copies write the same column of one row. One has read the old value, and overwrites the
//     other's change. For example, both read a balance of 100, take 10, and store 90.
//   - [WriteSkew]: two copies read, and then write different rows or columns. Each write would be right alone, but
//     together they break a rule. For example, each sees two admins and deletes a different one, so no admin is
//     left.
//   - [Duplicate]: two copies insert a row where a serial order inserts only one. For example, both find no user
//     with an email address, and both create that user.
//   - [Orphan]: one copy inserts a row with a key that it has looked up, and another deletes the row with that key.
//     For example, without a foreign key, a comment is added to a post that is being deleted.
//   - [NotSerial]: the run ends like no serial order in any other way. For example, both copies check that a
//     balance of 100 covers 60, and then subtract 60 in SQL. If too many copies pass a check, the title is
//     "check-then-act race".
//
// A Duplicate or a LostUpdate also has that title if both copies pass a limit, such as a balance or a number of
// seats, and leave a row too many.
//
// A [Crash] is a signal, a Go panic, an unhandled error event in Node, or any exit of a service. An uncaught
// exception, log.Fatal or a panic that net/http recovers is an error that the program reports.
package report
