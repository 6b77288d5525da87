package apps_test

import (
	"database/sql"
	"math"
	"testing"
	"testing/fstest"

	"github.com/jackc/pgx/v5"
	"github.com/pgvector/pgvector-go"
	pgxvector "github.com/pgvector/pgvector-go/pgx"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/simtest"
)

var embeddingSchema = simtest.Files(fstest.MapFS{"schema.sql": {Data: []byte(`
	create extension vector;
	create table documents (id int primary key, dense vector(3), half halfvec(3), sparse sparsevec(3), chunks vector(3)[]);
	create index on documents using hnsw (dense vector_l2_ops) with (m = 8);
	create index on documents using ivfflat (half halfvec_cosine_ops) with (lists = 1)`)}})

// embedded is one row of documents, without its chunks.
type embedded struct {
	ID     int
	Dense  pgvector.Vector
	Half   pgvector.HalfVector
	Sparse pgvector.SparseVector
}

func newEmbedded(id int, elements ...float32) embedded {
	return embedded{id, pgvector.NewVector(elements), pgvector.NewHalfVector(elements), pgvector.NewSparseVector(elements)}
}

const insertEmbedded = "insert into documents values ($1, $2, $3, $4)"

// With its types registered, pgvector-go uses the binary format of vector and sparsevec.
func TestPgvectorWithPgx(t *testing.T) {
	ctx := t.Context()
	conn, err := pgx.Connect(ctx, simtest.New(t, embeddingSchema).DSN())
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close(ctx)) }()
	require.NoError(t, pgxvector.RegisterTypes(ctx, conn))

	far, near := newEmbedded(1, 9, 0, -9), newEmbedded(2, 1, 0, 2.5)
	for _, e := range []embedded{far, near} {
		_, err = conn.Exec(ctx, insertEmbedded, e.ID, e.Dense, e.Half, e.Sparse)
		require.NoError(t, err)
	}
	rows, err := conn.Query(ctx, "select id, dense, half, sparse from documents order by dense <-> $1", pgvector.NewVector([]float32{1, 1, 1}))
	require.NoError(t, err)
	require.EqualValues(t, pgx.BinaryFormatCode, rows.FieldDescriptions()[1].Format)
	found, err := pgx.CollectRows(rows, pgx.RowToStructByPos[embedded])
	require.NoError(t, err)
	require.Equal(t, []embedded{near, far}, found)

	chunks := []pgvector.Vector{far.Dense, near.Dense}
	columns := []string{"id", "dense", "sparse", "chunks"}
	_, err = conn.CopyFrom(ctx, pgx.Identifier{"documents"}, columns, pgx.CopyFromRows([][]any{{3, near.Dense, near.Sparse, chunks}}))
	require.NoError(t, err)
	var copied []pgvector.Vector
	require.NoError(t, conn.QueryRow(ctx, "select chunks from documents where id = 3 and sparse = $1", near.Sparse).Scan(&copied))
	require.Equal(t, chunks, copied)

	short := pgvector.NewVector([]float32{1})
	_, err = conn.CopyFrom(ctx, pgx.Identifier{"documents"}, columns[:2], pgx.CopyFromRows([][]any{{4, short}}))
	require.ErrorContains(t, err, "expected 3 dimensions, not 1")
}

// Through database/sql, pgvector-go uses the text formats.
func TestPgvectorWithDatabaseSQL(t *testing.T) {
	for _, name := range []string{"anywriter", "pgx", "postgres"} {
		t.Run(name, func(t *testing.T) {
			db, err := sql.Open(name, simtest.New(t, embeddingSchema).DSN())
			require.NoError(t, err)
			defer func() { require.NoError(t, db.Close()) }()
			far, near := newEmbedded(1, 9, 0, -9), newEmbedded(2, 1, 0, 2.5)
			for _, e := range []embedded{far, near} {
				_, err = db.Exec(insertEmbedded, e.ID, e.Dense, e.Half, e.Sparse)
				require.NoError(t, err)
			}

			var found embedded
			var distance float64
			row := db.QueryRow("select id, dense, half, sparse, half <=> $1 from documents order by 5 limit 1", pgvector.NewHalfVector([]float32{0, 0, 1}))
			require.NoError(t, row.Scan(&found.ID, &found.Dense, &found.Half, &found.Sparse, &distance))
			require.Equal(t, near, found)
			require.InDelta(t, 1-2.5/math.Hypot(1, 2.5), distance, 1e-6)

			var mean pgvector.Vector
			require.NoError(t, db.QueryRow("select avg(dense) from documents").Scan(&mean))
			require.Equal(t, []float32{5, 0, -3.25}, mean.Slice())
		})
	}
}
