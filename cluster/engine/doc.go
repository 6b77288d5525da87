// Package engine describes how servers that speak PostgreSQL's protocol differ. The driver detects
// the engine itself, so a program needs this package only to look up what an engine supports:
//
//	if profile, ok := engine.ByName("cockroachdb"); ok {
//		fmt.Println("commit fence:", profile.Fence.Valid)
//	}
//
// A [Profile] holds the queries for a server's identity and role, the command that resets a
// session, the meaning of the engine's errors, and the engine's limits with their sources. [All]
// lists the profiles, and [Detect] chooses one from the parameters that a server reports. The
// package does no I/O.
//
// The manual shows all [engine profiles].
//
// [engine profiles]: https://github.com/anywriter/anywriter/blob/main/docs/reference/engine-profiles.md
package engine
