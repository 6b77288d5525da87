// Package doctor explains why a cluster doesn't work, node by node, and what to do about it.
//
// It opens the cluster with the real driver (doctor.go) and decides from the types and
// SQLSTATEs of errors (causes.go), never from their texts, which servers translate. Where
// an error has no type, the first step of the protocol tells more (greeting.go). It changes
// no data.
//
// It recognises these faults:
//   - The data source name: syntax, unknown keys, wrong values, keys without effect, and a password
//     file that other users can read.
//   - The network: an unknown host, no route, a closed port, dropped packets, a silent server, and
//     another service.
//   - TLS: none on the server; an untrusted or expired certificate, or one for another name.
//   - The login: password, role, pg_hba.conf, database, parameters, no free connection, and a
//     pooler's refusal.
//   - A server: a pool larger than the free connections or a CONNECTION LIMIT, an unusable commit
//     fence, and late keepalives on a mesh.
//   - Replication: paused replay, a missing WAL receiver, a subscription that applies no changes,
//     a lag of 2 s or more, a node beyond max_lag, and all that package replication finds.
//   - The cluster: no writer, several primaries, an old primary, nodes of different clusters, one
//     server listed twice, failing discovery, and a mesh without its table or grant.
package doctor
