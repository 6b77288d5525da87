// Package citext has the values of the extension citext: texts that keep their capitals and
// compare without them. Their functions are in package extensions.
package citext
