// Package occupancy knows which sessions of the whole cluster are in which database.
//
// DROP DATABASE, a rename and a copy need a database without sessions, and logins must wait
// while a name changes its meaning. All nodes share one Register in memory, so that a login
// needs no quorum and writes nothing to the log. It never reads the catalog and decides no
// commit: certification keeps a database whole without it.
//
// Open register.go.
package occupancy
