// Package pgerr finds a server's error in a chain of errors, and extracts what package
// sqlstate classifies. It decides nothing.
package pgerr
