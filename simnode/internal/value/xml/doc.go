// Package xml has the values of the type xml: texts that are well-formed XML content, as
// PostgreSQL checks them with xmloption = content. It has none of the XML functions, never
// expands an entity and never reads a DTD.
//
// Open text.go first.
//
// A value has at most 256 levels of elements. The declarations inside a DOCTYPE aren't checked, and a name can have
// only one colon.
package xml
