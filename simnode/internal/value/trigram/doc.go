// Package trigram has what the extension pg_trgm knows of texts: their trigrams, the measures of
// their similarity, and the settings that say which texts count as similar.
//
// The SQL functions are in package extensions, the terms of indexes in package inverted.
// Errors are *sqlerr.Error. Open trigram.go first.
package trigram
