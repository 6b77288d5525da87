// Package money has the values of the type money: an amount in cents, written as in the
// locale C, with the sign of the dollar.
package money
