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
		switch token {
		case "oid", "tableoid", "regclass", "regtype", "regproc", "regprocedure", "regnamespace", "regrole":
			return true
		}
		if strings.HasPrefix(token, "to_reg") {
			return true
		}
		last = token
	}
	return isCatalog(last)
}

func isCatalog(name string) bool { return strings.HasPrefix(name, "pg_") }
