// Package value is the wing of data types. Package types has what all of them share, and
// each of the others has one type or one family.
//
// It imports only base.
package value
