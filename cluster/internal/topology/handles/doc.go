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
package handles
