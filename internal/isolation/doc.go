// Package isolation lets the driver's own queries run on a standby whatever the session's default
// isolation level is.
//
// A standby refuses every query of a SERIALIZABLE transaction, and logs the error. The role, the database,
// the server, the DSN or a hook may make that the default, and no session reports it. So on a standby
// the driver always names READ COMMITTED, which costs no round trip.
package isolation
