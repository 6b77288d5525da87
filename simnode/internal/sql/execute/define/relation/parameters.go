package relation

import (
	"cmp"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
)

// checkParameters checks the storage parameters of a table or a view.
func (c *Command) checkParameters(t *catalog.Table) error {
	switch t.Kind() {
	case catalog.KindPartitioned:
		return checkParameters("", t.With)
	case catalog.KindView:
		if err := checkParameters(View, t.With); err != nil || catalog.Option(t.With, "check_option") == "" {
			return err
		}
		return analyze.Updatable(c.Meaning(), t)
	}
	return checkParameters(Table, t.With)
}

func (d *draft) setParameters(options []string) error {
	for _, option := range options {
		d.With = catalog.SetOption(d.With, option)
	}
	return d.checkParameters(d.Table)
}

func checkIndexParameters(ix *catalog.Index) error {
	return checkParameters(cmp.Or(ix.Method, "btree"), ix.With)
}
