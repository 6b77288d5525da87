// Package reach connects to one server for its prober. Login opens a connection, and
// tries again beside the first attempt in case its packets were lost. Check finds out
// whether a server that has no free session is alive.
//
// It keeps neither connections nor the state of the server. Open login.go, then open.go
// and check.go.
package reach
