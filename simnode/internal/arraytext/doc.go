// Package arraytext reads the text form of an array, as section 8.15.6 of the PostgreSQL manual
// describes it: bounds, braces, quotes and NULL.
//
// It knows no types: elements are texts.
package arraytext
