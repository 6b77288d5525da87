// Package handles decides how the server connections follow the handles of database/sql, in number
// and in age.
//
// database/sql tells a driver none of its settings. It only opens handles, checks them out, takes
// them back and closes them. A Set draws its conclusions from those four events: how many
// connections a node's pool keeps, and how old a connection may be. NextSlots decides when a pool may
// exceed its default size: for long leases, and while more slots make no lease slower. ADR 1 has the reasons.
//
// The package takes the time as a parameter, in nanoseconds that are never 0. It closes no
// connection and takes no lock. Open set.go first.
// slots.go and earning.go decide how many slots a node has.
//
// # Simpler rules that do harm
//
//   - If the limit grows only while no connection is released, one moving connection beside held ones
//     starves all other work. So does a steady stream of long transactions.
//   - If only an idle lease doesn't count, reads time out while writers queue for one row.
//   - If a lease's age includes the wait for its connection, slow logins cause more logins.
//   - If the lowest latency so far is always the baseline, a saturated server gets more connections
//     each time the statements become cheaper.
//   - If the slots double from the start, one wrong measurement on a busy machine floods a saturated
//     server.
//
// # The price of inferring the lifetime
//
// docs/reference/limits.md and docs/guides/wrappers.md have the cases that a program can act on. Besides
// those:
//
//   - A lifetime that is shorter than a statement looks like SetMaxIdleConns(0). A handle that expires
//     in use looks like a surplus one if database/sql is at its idle limit when the handle returns, or
//     if no open handle has been reused.
//   - Behind a wrapper that forwards only IsValid, a reused handle looks idle until its return. If such
//     handles are held and seem to reach the idle limit, all others are turned away and prove nothing.
//   - Until a handle has expired there may be no lifetime. The prober then keeps its connection, and
//     the pool closes its last one only after a new login. After a login that fails or is slow,
//     connections stay in use without proof for a minute.
//   - DBStats.MaxIdleClosed doesn't count a handle that is turned away.
//   - Calls of pgx's interface on the result of FromDB have no handle, and allow no further slot. For a
//     minute after each, the pool doesn't shrink to the handles.
package handles
