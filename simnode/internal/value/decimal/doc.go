// Package decimal has the values of PostgreSQL's numeric: their text, order and key form,
// and rounding. A value is an apd.Decimal whose exponent is minus the display scale and so
// at most 0; it is never a negative zero, and never changed once made.
// The arithmetic of the operators is package core's.
package decimal
