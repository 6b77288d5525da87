// Package quorum is the wing of the commit protocol, as pure state machines: the messages, the
// voter (certify), the committer (origin), leases (member), the order of applying (replica),
// and the planted bugs (mutant). See docs/internals/protocol.md.
//
// It imports only base, and knows no SQL, no clock and no network.
package quorum
