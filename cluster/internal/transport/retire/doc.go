// Package retire decides whether a pool closes a connection, and for which reason.
//
// The pool asks when a connection is released, and at intervals about each idle one. The topology
// asks before a checkout begins to use one. Each caller gives the facts that it has, and a fact that
// is left zero closes nothing. The package reads no clock, takes no lock and closes no connection.
package retire
