// Package word reads the names of enumerations, so that JSON and logs show words and
// not numbers. It owns no names: each type gives its own by String. Open word.go.
package word
