// Package numbers has the functions of integers, floats and numerics beyond plain
// arithmetic: bit shifts, roots, logarithms, powers, trigonometry, divisors and buckets, and
// to_char and to_number.
// Table gives their code by the source of each function in PostgreSQL, as package function
// wants it. Floats are computed in decimals with more digits than they have and rounded at
// the end, since package math may be off in the last bit.
package numbers
