// Package enginetrait says how an engine differs from the others, where only the driver's own code cares.
//
// Each predicate names the difference that matters to its callers, so that they never ask for an engine
// by its name. What users may want to know is a field of engine.Profile instead. Check each trait when
// you add an engine. Open enginetrait.go.
package enginetrait
