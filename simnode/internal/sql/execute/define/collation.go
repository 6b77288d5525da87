package define

import (
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/collation"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// createCollation makes an ICU collation.
func (c *command) createCollation(n *ast.CreateCollation) error {
	schema, err := c.TargetSchema(n.Name)
	if err != nil {
		return err
	}
	options, err := collationOptions(n.Options)
	if err != nil {
		return err
	}
	e := catalog.FindEntry(c.Tx, catalog.ClassCollation, schema, n.Name.Name)
	exists := e.OID != 0 || isBuiltinEntry(&ast.Object{Kind: ast.ObjectCollation, Schema: schema, Name: e.Name})
	switch {
	case exists && n.IfNotExists:
		c.Env.Tell(sqlerr.New("42710", "%s, skipping", duplicateEntry(e).Message))
		return nil
	case exists:
		return duplicateEntry(e)
	}
	e.Owner, e.Options = c.Env.User, options
	return c.storeEntry(e)
}

// collationOptions returns the options that an entry keeps.
func collationOptions(options []ast.Option) ([]string, error) {
	given, deterministic := map[string]string{}, true
	for _, o := range options {
		if _, twice := given[o.Name]; twice {
			return nil, sqlerr.New("42601", "conflicting or redundant options")
		}
		switch given[o.Name] = o.Value; o.Name {
		case "provider", "locale":
		case "deterministic":
			d, err := types.ParseText(types.Bool, types.NoTypmod, o.Value)
			if err != nil && o.Given {
				return nil, sqlerr.New("42601", "deterministic requires a Boolean value")
			}
			deterministic = !o.Given || d == true
		case "from", "lc_collate", "lc_ctype", "version":
			return nil, sqlerr.Unsupported("CREATE COLLATION with " + strings.ToUpper(o.Name))
		default:
			return nil, sqlerr.New("42601", "collation attribute \"%s\" not recognized", o.Name).ForOption("CREATE COLLATION", o.Name)
		}
	}
	locale, named := given["locale"]
	_, known := collation.ParseICU(locale)
	switch {
	case !strings.EqualFold(given["provider"], "icu"):
		return nil, sqlerr.Unsupported("CREATE COLLATION with a provider other than ICU").ForOption("CREATE COLLATION", "provider "+strings.ToLower(given["provider"]))
	case !named:
		return nil, sqlerr.New("42P17", "parameter \"locale\" must be specified")
	case !known:
		return nil, sqlerr.Unsupported("the ICU locale " + locale)
	}
	return []string{"locale=" + locale, "deterministic=" + strconv.FormatBool(deterministic)}, nil
}
