// Package ranges has the values of range and multirange types: their text and binary forms,
// their order, and what is done with them as sets.
//
// It knows nothing of the values that bound a range: a Kind has the functions for them,
// which package types sets. Errors are *sqlerr.Error. Open range.go first.
package ranges
