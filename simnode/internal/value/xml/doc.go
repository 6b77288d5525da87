// Package xml has the values of the type xml: texts that are well-formed XML content, as
// PostgreSQL checks them with xmloption = content. It has none of the XML functions, never
// expands an entity and never reads a DTD.
//
// Open text.go first.
package xml
