// Package exchange sends one statement on one server connection and reads the answer.
//
// It owns the prepared statements of a connection, the choice of protocol, what shares a
// flush with the statement (BEGIN, the commit fence's row, COMMIT), and the record of how
// far the statement came. It never picks a node, never decides an outcome and never runs
// a statement again. Open exchange.go first, then send.go, read.go and finish.go.
package exchange
