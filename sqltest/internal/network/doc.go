// Package network holds only tests: the driver meets faults that a proxy on the loopback can't
// imitate, because it loses no packet. The servers' rows and sessions judge each case.
//
// PostgreSQL, a name server and the client run in network namespaces of Linux, joined by a bridge on
// which nftables drops packets. No namespace has a route out or a link to the machine's network, and the
// name server has no upstream. Each test runs in a child process, whose end removes all that it has made.
//
// The tests run at the depths full and long. They need root, iproute2, nftables and dnsmasq, and are
// skipped wherever they can't create a namespace. Open sandbox_test.go first, then network_test.go.
//
//	ANYWRITER_TEST_DEPTH=full go test ./sqltest/internal/network -v
//
// # What must hold
//
//   - After seven stalls of 1.5 s with 16 idle connections, no session stays on the server.
//   - If a mesh's writer is cut off for 6 s during transactions, they are rolled back when the network returns, and
//     replication goes on.
//   - If it is cut off during a COMMIT, a COMMIT as text, PREPARE TRANSACTION, COPY or an autocommit write, none of
//     them arrives late. The keepalives that the manual advises end their sessions.
//   - Those keepalives end the session of a client that vanishes in a transaction within a minute. That test has
//     the depth long.
//   - If a primary stops and its name vanishes, or its host loses power, calls wait for the promotion, and each
//     confirmed write is there once.
//   - If the first DNS query for a mesh's writer is lost, the first write goes to that server, and Close doesn't
//     wait for the resolver.
//   - If the name server is silent while all sessions wait for a lock, no statement is cut.
//   - The stock deployments pass the oracle of package internal/testonly/stock. Three cells run at the depth full,
//     and all at the depth long. They also need Patroni, etcd, HAProxy and PgBouncer.
package network
