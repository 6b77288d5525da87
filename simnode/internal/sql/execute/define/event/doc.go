// Package event decides which event triggers a command fires, and what they are told of it.
//
// It owns the command tags, and the rows of pg_event_trigger_ddl_commands() and
// pg_event_trigger_dropped_objects(), which it makes of the descriptors before and after the
// command. It never calls a function or changes a descriptor: package define does.
//
// Open tags.go first, then change.go.
package event
