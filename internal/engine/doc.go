// Package engine describes how servers that speak PostgreSQL's protocol differ.
//
// A [Profile] holds the queries for a server's identity and role, the command that resets a
// session, the meaning of the engine's errors, and the engine's limits with their sources. [All]
// lists the profiles, and [Detect] chooses one from the parameters that a server reports. The
// package does no I/O. engine-profiles.md, in this folder, is generated from the profiles.
//
// Open profile.go first. traits.go has the differences that only the driver's own code cares about.
package engine
