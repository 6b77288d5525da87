package define

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// findCast returns the entry of a cast, a new one if there is none, and what messages call it.
func (c *command) findCast(names []ast.TypeName) (*catalog.Entry, string, error) {
	oids, err := c.argTypes(names)
	if err != nil {
		return nil, "", sqlerr.Unplaced(err)
	}
	e, values := catalog.FindEntry(c.Tx, catalog.ClassCast, "", oids[0], oids[1]), c.Meaning().Values
	if e.OID == 0 {
		e.OIDs = append(oids, 0)
	}
	return e, "cast from type " + values.Format(oids[0], types.NoTypmod) + " to type " + values.Format(oids[1], types.NoTypmod), nil
}

func (c *command) createCast(n *ast.CreateCast) error {
	e, what, err := c.findCast(n.Types)
	switch {
	case err != nil:
		return err
	case e.OID != 0 || pgdata.FindCast(e.OIDs[0], e.OIDs[1]) != nil:
		return sqlerr.New("42710", "%s already exists", what)
	case e.OIDs[0] == e.OIDs[1]:
		return sqlerr.New("42P17", "source data type and target data type are the same")
	case slices.Max(e.OIDs) < catalog.FirstUserOID:
		return sqlerr.Unsupported("CREATE CAST between two built-in types")
	case n.Function != nil:
		f, err := c.routine(n.Function)
		if err != nil {
			return err
		}
		if !slices.Equal(f.Args, e.OIDs[:1]) || f.Result != e.OIDs[1] || f.ReturnsSet {
			return sqlerr.Unsupported("a cast by a function of other types")
		}
		e.OIDs[2] = f.OID
	}
	e.Options = []string{n.Context}
	return c.storeEntry(e)
}
