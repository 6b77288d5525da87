// Package setting holds the run-time settings of a session: which there are, which values
// each takes, what SET and SET LOCAL have made of them, and how they want values to be
// written as text.
//
// It carries out no statement and knows no transaction: package session takes marks and
// says when to go back to them.
//
// Open settings.go first, then catalogue.go for the definitions. The tests are in package session.
//
// The settings of the planner are checked and shown, and change no plan. escape_string_warning produces no warnings.
package setting
