// Package sessionstate says what a session has done, and where that lets it run.
//
// [Use] is the one record of what a session would lose with its server connection. [Next] is a pure
// function of that record, the connection and the next statement. It says whether the session stays on
// its connection, moves to another, or fails. It never chooses the new node; the topology does. After
// a failed attempt, package decision says whether the statement may run elsewhere.
//
// Open next.go first.
package sessionstate
