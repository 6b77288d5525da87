// Package interval has the values of the types interval, time and timetz: their text and
// binary forms, their order and their arithmetic. It also divides the texts of dates and
// times into fields, which package datetime reads dates and timestamps from.
//
// It owns no types of dates; those are package datetime's, which imports this one. Errors are
// *sqlerr.Error. Open interval.go first.
package interval
