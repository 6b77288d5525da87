// Package logins records how the logins to one node go, and decides who may dial the node now.
//
// The record is one value, a [State]. [Step] moves it on an [Event]. [NextDial] tells a [Caller]
// whether it may dial, and how long it may wait for the connection.
//
// All functions are pure: the package has no clock, no lock and no I/O. Times are nanoseconds by
// one clock that never returns 0. A dials.Limiter keeps the State of each node. Open state.go first.
// nextdial.go decides whether a node may be dialed, also while dials hang.
package logins
