// Package report is the result of an exploration, and its form as text.
//
// A Report is plain data and marshals to JSON. The package judges nothing: package explore fills it.
package report
