// Package sliceset treats short slices as sets that keep their order. Open sliceset.go.
package sliceset
