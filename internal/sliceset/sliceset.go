package sliceset

import "slices"

// Without returns a new slice with the elements of all that aren't in some.
func Without[T comparable](all, some []T) []T {
	return slices.DeleteFunc(slices.Clone(all), func(element T) bool { return slices.Contains(some, element) })
}

// Overlap reports whether a and b have an element in common.
func Overlap[T comparable](a, b []T) bool {
	return slices.ContainsFunc(a, func(element T) bool { return slices.Contains(b, element) })
}
