package system

import (
	"context"
	_ "embed" // for sys.sql
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/sequence"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/syntax/parse"
)

//go:embed sys.sql
var definitions string

// Image returns what a new cluster begins with: the role admin and the schema sys.
func Image() (*mvcc.Image, error) { return image() }

var image = sync.OnceValues(func() (*mvcc.Image, error) {
	tx, err := define.BeginCluster(context.Background(), pgdata.V16)
	if err != nil {
		return nil, fmt.Errorf("system: %w", err)
	}
	defer tx.Finish()
	if err := install(context.Background(), tx); err != nil {
		return nil, fmt.Errorf("system: making the schema sys: %w", err)
	}
	_, writes := tx.Proposal()
	return mvcc.ImageOf(writes, define.Computed)
})

// install gives the database the collation "C", runs sys.sql, and marks the functions whose code is here.
func install(ctx context.Context, tx *mvcc.Txn) error {
	env := &dml.Env{Sequences: new(sequence.Counters).Stock(0, false).NewSession(&serviceOIDs{}, catalog.PostgresOID)}
	env.User, env.Database, env.Roles, env.Location = catalog.Bootstrap, "postgres", catalog.Roles(nil), time.UTC
	database := *tx.Database()
	database.Options = []string{catalog.OptionByteOrder + "=true"}
	if err := tx.ReplaceRelation(ctx, database.Relation()); err != nil {
		return err
	}
	stmts, err := parse.Parse(definitions)
	if err != nil {
		return err
	}
	for _, stmt := range stmts {
		p, err := define.Prepare(env, tx, stmt, nil)
		if err == nil {
			_, err = p.Run(ctx, env, tx, nil, nil)
		}
		if err != nil {
			return err
		}
	}
	for _, rel := range tx.Relations() {
		if rel.Functions == nil || !strings.HasPrefix(rel.Name, "native_") {
			continue
		}
		all, f := *rel.Functions, *rel.Functions.All[0]
		f.Language, f.Body, all.All = catalog.Native, f.Name, []*catalog.Function{&f}
		if err := tx.ReplaceRelation(ctx, all.Relation()); err != nil {
			return err
		}
	}
	return nil
}

// serviceOIDs is the sequence.Host of install, which makes no sequence.
type serviceOIDs struct {
	sequence.Host
	given uint32
}

func (o *serviceOIDs) NextOID(context.Context) (uint32, error) {
	o.given++
	return catalog.FirstServiceOID + o.given - 1, nil
}
