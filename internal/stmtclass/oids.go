package stmtclass

import "strings"

// UsesOIDs reports whether a text may read or use the OID of an object: it names a catalog, an OID,
// or a type such as regclass.
func UsesOIDs(sql string) bool {
	var last string
	for sql != "" {
		kind, size := Scan(sql)
		token := sql[:size]
		sql = sql[size:]
		if kind == Blank {
			continue
		}
		if isCatalog(last) && token != "(" && token != "." { // not a function, and not the schema
			return true
		}
		if kind == Name {
			token = strings.ToLower(strings.Trim(token, `"`))
		}
		if token == "oid" || token == "tableoid" || looksUpObject(token) {
			return true
		}
		last = token
	}
	return isCatalog(last)
}

// ReadsCatalog reports whether a text names a catalog, a function of the system or
// information_schema, or looks up an object by its name.
func ReadsCatalog(sql string) bool {
	var buf [longestFunction]byte
	l := lexer{text: sql}
	for t := l.next(); t.kind != tokenEnd && t.kind != tokenInvalid; t = l.next() {
		if t.kind != tokenWord && t.kind != tokenQuoted {
			continue
		}
		text := strings.Trim(sql[t.start:t.end], `"`)
		name := string(fold(buf[:0], text[:min(len(text), len(buf))]))
		if isCatalog(name) || name == "information_schema" || looksUpObject(name) {
			return true
		}
	}
	return false
}

// looksUpObject reports whether a name is that of a type such as regclass, or of its function
// such as to_regclass.
func looksUpObject(name string) bool {
	switch strings.TrimPrefix(name, "to_") {
	case "regclass", "regtype", "regproc", "regprocedure", "regnamespace", "regrole", "regcollation", "regoper", "regoperator":
		return true
	}
	return false
}

func isCatalog(name string) bool { return strings.HasPrefix(name, "pg_") }
