// Package handover moves the writes of a mesh to another server, for anywriter mesh handover.
//
// The instances of a program elect any writable reserve as soon as the writer is read-only. So a handover first makes
// all reserves read-only, and keeps them so until it has recorded the successor itself. Until then no server but the
// old writer can get writes, and the handover can be undone. The setting belongs to the whole server, so all databases
// that are meshes move together.
//
// Open handover.go first. planned.go moves the writes away from a writer that works, and lost.go from one that is
// gone. objection.go says why a server can't succeed the writer, election.go changes the records, and note.go lets
// a second run finish a killed one.
package handover
