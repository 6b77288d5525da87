package election

import (
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/meshrecord"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

const partitionedSQL = `create table events (day int, id int) partition by list (day);
create table day1 partition of events for values in (1) partition by hash (id);
create table day1_all partition of day1 for values with (modulus 1, remainder 0);
create table notes (id int)`

// TestTablesQuery gives both servers a new partition, without REFRESH PUBLICATION.
func TestTablesQuery(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	provider := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"wal_level": "logical"}})
	subscriber := pgtest.Start(t, pgtest.Options{})
	exec := func(s *pgtest.Server, sql string) [][][]byte {
		conn, err := pgconn.Connect(t.Context(), s.DSN())
		require.NoError(t, err)
		defer conn.Close(t.Context())
		results, err := conn.Exec(t.Context(), sql).ReadAll()
		require.NoError(t, err, sql)
		return results[0].Rows
	}
	// Version 19 stores FOR ALL TABLES EXCEPT (TABLE notes) like this.
	const withException = "for table notes; update pg_publication set puballtables = true where pubname = 'p%d'"
	cases := []struct {
		publication string
		lacked      []string
	}{
		{"for all tables", []string{"public.day2"}},
		{"for tables in schema public", []string{"public.day2"}},
		{"for table events", []string{"public.day2"}},
		{"for table day1", nil},
		{"for all tables with (publish_via_partition_root)", nil},
		{"for table events with (publish_via_partition_root)", nil},
		{"for table day1 with (publish_via_partition_root)", nil},
		{fmt.Sprintf(withException, 7), []string{"public.day2"}},
	}
	exec(provider, partitionedSQL)
	exec(subscriber, partitionedSQL)
	for i, c := range cases {
		exec(provider, fmt.Sprintf("create publication p%d %s", i, c.publication))
		exec(subscriber, fmt.Sprintf("create subscription s%d connection '%s' publication p%[1]d with (copy_data = false, enabled = false)", i, provider.DSN()))
	}
	exec(subscriber, "delete from pg_subscription_rel where srrelid = 'notes'::regclass and srsubid = (select oid from pg_subscription where subname = 's7')")
	var tables [2][][][]byte
	for i, s := range []*pgtest.Server{provider, subscriber} {
		exec(s, "create table day2 partition of events for values in (2)")
		tables[i] = exec(s, TablesQuery(s.Major()))
	}
	for i, c := range cases {
		var from, to Server
		feed := fmt.Sprint("s", i)
		from.report.Slots, to.report.Feeds = map[string]meshrecord.Slot{feed: {}}, []string{feed}
		from.SetTables(tables[0], time.Now())
		to.SetTables(tables[1], time.Now())
		require.NotEmpty(t, from.tables.published[fmt.Sprint("p", i)], c.publication)
		require.Equal(t, c.lacked, to.lackedTables(&from, evenIfEmpty), c.publication)
	}
}
