package catalog

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// SQL that a descriptor keeps names the types and functions of users by bound names, such as
// "public#16390".mood: the qualifier carries the object's OID. The text then keeps its meaning
// under any search path and after a rename, and it shows what the descriptor depends on.

var boundQualifier = regexp.MustCompile(`"[^"'#]*#(\d{5,10})"\.|/\*#(\d{5,10})\*/`)

// BoundQualifier returns the qualifier, with its dot, that binds a name to an object. The
// schema only speeds up the search.
func BoundQualifier(schema string, oid uint32) string {
	if oid < FirstUserOID { // it is never renamed or dropped
		return QuoteIdentifier(schema) + "."
	}
	if strings.ContainsAny(schema, `"'#`) || len(schema) > maxIdentifierSize-len("#4294967295") {
		schema = ""
	}
	return fmt.Sprintf(`"%s#%d".`, schema, oid)
}

// BoundClass returns a regclass literal that is bound to a relation. Its comment tells it from
// any other number.
func BoundClass(oid uint32) string { return fmt.Sprintf("'%d'/*#%[1]d*/", oid) }

// BoundObjects returns the OIDs that stored SQL is bound to.
func BoundObjects(texts ...string) []uint32 {
	var out []uint32
	for _, text := range texts {
		if !strings.Contains(text, "#") {
			continue
		}
		for _, m := range boundQualifier.FindAllStringSubmatch(text, -1) {
			if n, err := strconv.ParseUint(m[1]+m[2], 10, 32); err == nil && !slices.Contains(out, uint32(n)) {
				out = append(out, uint32(n))
			}
		}
	}
	return out
}

// Unbound returns stored SQL without its bindings, for messages.
func Unbound(text string) string { return boundQualifier.ReplaceAllString(text, "") }

// bound splits the qualifier of a bound name. The OID is 0 for an ordinary schema.
func bound(qualifier string) (schema string, oid uint32) {
	schema, number, ok := strings.Cut(qualifier, "#")
	if !ok {
		return qualifier, 0
	}
	n, err := strconv.ParseUint(number, 10, 32)
	if err != nil || uint32(n) < FirstUserOID {
		return qualifier, 0
	}
	return schema, uint32(n)
}

func boundFunction(r Reader, schema, name string, oid uint32) []*Function {
	all := functionsIn(r, schema, name)
	if i := slices.IndexFunc(all, func(f *Function) bool { return f.OID == oid }); i >= 0 {
		return all[i : i+1 : i+1]
	}
	if f, ok := FunctionByOID(r, oid); ok {
		return []*Function{f}
	}
	return nil
}
