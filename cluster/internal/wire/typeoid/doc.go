// Package typeoid corrects the OIDs of the types that an application has registered on a connection.
// A program may load its types once, and register them on every connection. That is right as long as
// all servers are physical copies of one. Otherwise each server gives a type its own OID.
//
// The package finds a type by the name under which it is registered. It never loads a type that the
// application hasn't, and never changes a pgtype.Type, which other connections share. Open typeoid.go.
package typeoid
