package parse

import (
	"strings"

	"github.com/jackc/pgx/v5"
	pgquery "github.com/pganalyze/pg_query_go/v6"

	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// searchCommand translates the commands on text search configurations and dictionaries, and
// CREATE COLLATION; nil for any other.
func (t *translator) searchCommand(n *pgquery.Node) ast.Node {
	if s := n.GetDefineStmt(); s.GetKind() == pgquery.ObjectType_OBJECT_COLLATION {
		out := &ast.CreateCollation{IfNotExists: s.IfNotExists}
		out.Name.Schema, out.Name.Name = t.qualified(s.Defnames)
		for _, o := range s.Definition {
			out.Options = append(out.Options, t.option(o.GetDefElem()))
		}
		return out
	}
	if kind := objectKind(n.GetDefineStmt().GetKind()); kind == ast.ObjectSearchConfig || kind == ast.ObjectDictionary {
		return t.textSearch("CREATE", kind, n.GetDefineStmt().Defnames, n.GetDefineStmt().Definition)
	}
	if s := n.GetAlterTsdictionaryStmt(); s != nil {
		return t.textSearch("ALTER", ast.ObjectDictionary, s.Dictname, s.Options)
	}
	s := n.GetAlterTsconfigurationStmt()
	if s == nil {
		return nil
	}
	out := t.textSearch("ALTER", ast.ObjectSearchConfig, s.Cfgname, nil)
	out.Mapping, _, _ = strings.Cut(strings.TrimPrefix(s.Kind.String(), "ALTER_TSCONFIG_"), "_")
	out.Tokens, out.IfExists = t.names(s.Tokentype), s.MissingOk
	for _, d := range s.Dicts {
		out.Dictionaries = append(out.Dictionaries, quotedName(t.names(t.list(d))...))
	}
	return out
}

func (t *translator) textSearch(verb string, kind ast.ObjectKind, name, options []*pgquery.Node) *ast.TextSearch {
	out := &ast.TextSearch{Verb: verb, Object: ast.Object{Kind: kind}}
	out.Object.Schema, out.Object.Name = t.qualified(name)
	for _, n := range options {
		o := t.option(n.GetDefElem())
		if o.Name == "copy" {
			o.Value = quotedName(o.Value)
			if name := n.GetDefElem().GetArg().GetTypeName(); name != nil {
				o.Value = quotedName(t.names(name.Names)...)
			}
		}
		out.Options = append(out.Options, o)
	}
	return out
}

func quotedName(parts ...string) string { return pgx.Identifier(parts).Sanitize() }
