package apps_test

import (
	"testing"

	"github.com/XSAM/otelsql"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/anywriter/anywriter/driver"
)

// Spans come from otelsql, and the cluster is found behind it.
func TestOtelsql(t *testing.T) {
	dsn := start(t)
	spans := tracetest.NewSpanRecorder()
	provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))

	db, err := otelsql.Open("anywriter", dsn,
		otelsql.WithTracerProvider(provider), otelsql.WithAttributes(attribute.String("db.system", "postgresql")))

	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	_, err = db.ExecContext(t.Context(), "create table spans (id int)")
	require.NoError(t, err)
	names := map[string]bool{}
	for _, span := range spans.Ended() {
		names[span.Name()] = true
	}
	require.Contains(t, names, "sql.conn.exec")
	c, err := driver.FromDB(db)
	require.NoError(t, err)
	require.Len(t, c.Stats().Nodes, 1)
}
