// Package contention groups what keeps operations on the same rows from failing each other:
// hotrow learns which operations conflict, and keyqueue lets them take turns. Neither knows
// a node or a connection. Open keyqueue first.
package contention
