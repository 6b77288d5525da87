// Package doctor explains why a cluster doesn't work, node by node, and what to do about it.
//
// It opens the cluster with the real driver (doctor.go) and decides from the types and
// SQLSTATEs of errors (causes.go), never from their texts, which servers translate. Where
// an error has no type, the first step of the protocol tells more (greeting.go). It changes
// nothing on a server.
package doctor
