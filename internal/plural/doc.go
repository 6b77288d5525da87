// Package plural words a count with its noun, for messages and reports. Open plural.go.
package plural
