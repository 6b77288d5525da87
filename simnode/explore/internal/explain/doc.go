// Package explain puts a verdict into words: what has gone wrong in terms of rows, the statements
// that led there, and what usually mends it.
//
// It is pure and judges nothing. Open explain.go first; words.go has the sentences.
package explain
