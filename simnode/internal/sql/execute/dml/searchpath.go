package dml

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// pathState is what a program depends on of the search path.
type pathState struct {
	path, callerPath catalog.Path
	// beforeCatalog has the OIDs of the schemas whose functions hide the built-in ones. As in PostgreSQL,
	// a program notices a new schema there, but no new function in an old one.
	beforeCatalog []uint32
}

func (s pathState) equal(other pathState) bool {
	return slices.Equal(s.path, other.path) && slices.Equal(s.callerPath, other.callerPath) && slices.Equal(s.beforeCatalog, other.beforeCatalog)
}

func (e *Env) pathState(r catalog.Reader) pathState {
	s := pathState{path: e.Path, callerPath: e.callerPath}
	for _, name := range e.Path.BeforeCatalog() {
		if schema, ok := catalog.FindSchema(r, name); ok {
			s.beforeCatalog = append(s.beforeCatalog, schema.OID)
		}
	}
	return s
}

// PrepareIn makes statements look their names up in another path until restore is called, which must be
// before they run. The bodies of the functions that they call keep the present path.
func (e *Env) PrepareIn(path catalog.Path) (restore func()) {
	before, caller := e.Path, e.callerPath
	e.Path, e.callerPath = path.WithTemporary(e.Temporary.Schema), before
	return func() { e.Path, e.callerPath = before, caller }
}

// HasSafePath reports whether indexes and materialized views are built with a fixed search path.
func HasSafePath(r catalog.Reader) bool { return catalog.ServerVersion(r) >= pgdata.V17 }

// UseSafePath sets that search path until restore is called. See search_path in the manual of PostgreSQL 17.
func (e *Env) UseSafePath() (restore func(), err error) {
	const key = "search_path"
	path, restoreSetting := e.Path, func() {}
	if e.SetSetting != nil {
		before, _ := e.Setting(key)
		if _, err := e.SetSetting(key, catalog.SchemaCatalog+", "+catalog.SchemaTemporary, true); err != nil {
			return nil, err
		}
		restoreSetting = func() { _, _ = e.SetSetting(key, before, true) }
	}
	e.Path = catalog.NewPath(catalog.SchemaCatalog, catalog.SchemaTemporary).WithTemporary(e.Temporary.Schema)
	return func() {
		restoreSetting()
		e.Path = path
	}, nil
}
