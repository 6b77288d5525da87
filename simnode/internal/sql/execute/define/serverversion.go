package define

import (
	"context"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// BeginCluster starts the first transaction of a private store, in which the databases of an empty
// cluster get a version. The caller finishes the transaction.
func BeginCluster(ctx context.Context, v pgdata.Version) (*mvcc.Txn, error) {
	store := mvcc.NewStore()
	store.SetCompile(Computed)
	tx := store.Begin(mvcc.RepeatableRead, false)
	tx.SetSnapshot(0)
	for _, e := range catalog.Databases(tx) {
		database := *e
		database.ServerVersion = v
		if err := tx.ReplaceRelation(ctx, database.Relation()); err != nil {
			tx.Finish()
			return nil, err
		}
	}
	return tx, nil
}

// EmptyImage returns the image of an empty cluster of a version.
func EmptyImage(v pgdata.Version) (*mvcc.Image, error) {
	tx, err := BeginCluster(context.Background(), v)
	if err != nil {
		return nil, err
	}
	defer tx.Finish()
	_, writes := tx.Proposal()
	return mvcc.ImageOf(writes, Computed)
}
