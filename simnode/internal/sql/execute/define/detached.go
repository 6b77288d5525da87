package define

import (
	"context"
	"sync"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/routine"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Computed implements mvcc.Compile, for indexes that may call the functions of users.
func Computed(t *catalog.Table, r catalog.Reader) (catalog.Computed, error) {
	return dml.ComputedWith(t, r, detachedCaller)
}

// detachedCaller runs functions in a private store that has copies of the schemas, types and
// functions, but no tables. Every node keeps its indexes while it applies the log, where no
// transaction runs, and an immutable function needs no more than that.
func detachedCaller(r catalog.Reader, path catalog.Path) (dml.Caller, error) {
	ctx := context.Background()
	tx, err := BeginCluster(ctx, catalog.ServerVersion(r))
	if err != nil {
		return nil, err
	}
	all := r.Relations()
	for _, kind := range []catalog.Kind{catalog.KindSchema, catalog.KindExtension, catalog.KindType, catalog.KindFunctions, catalog.KindEntry} {
		for _, rel := range all {
			if rel.Kind != kind || rel.Database == catalog.Shared || kind == catalog.KindSchema && rel.Name == catalog.SchemaPublic || rel.Type != nil && rel.Type.Table != 0 {
				continue
			}
			if err := tx.CreateRelation(ctx, rel); err != nil {
				return nil, err
			}
		}
	}
	env := &dml.Env{Prepare: Prepare}
	env.Path, env.Location = path, time.UTC
	routine.Install(env)
	var mu sync.Mutex // guards env and tx
	return func(f *catalog.Function, args []types.Datum, call core.Call) (types.Datum, error) {
		mu.Lock()
		defer mu.Unlock()
		defer env.Enter(ctx, tx)()
		d, err := env.Call(f, args, call)
		if sqlerr.HasCode(err, "42P01") {
			return nil, sqlerr.Unsupported("an index whose function reads a table")
		}
		return d, err
	}, nil
}
