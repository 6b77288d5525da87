// Package charset converts text between UTF8, which every database has, and PostgreSQL's
// encodings of one byte a character.
//
// It owns the names of the encodings and the errors of a conversion. It converts no encoding of
// several bytes a character.
//
// Open charset.go first.
package charset
