// Package tochar has the templates of to_char, to_number, to_date and to_timestamp: their
// patterns for dates, times, intervals and numbers, in both directions.
//
// It works on calendar fields and on texts of numbers; package times and
// numbers turn values into those and back. Errors are *sqlerr.Error. Open
// template.go first: it divides a template into items.
package tochar
