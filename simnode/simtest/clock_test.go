package simtest_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/simtest"
)

func TestSeededTimesFollowTheClockOfTheTest(t *testing.T) {
	schema := sqlText(`
		create table leases(name text, until timestamptz);
		insert into leases values ('expired', now() - interval '1 hour'), ('valid', now() + interval '1 hour');
		insert into leases values ('now', now()), ('literal', 'now'), ('statement', statement_timestamp()), ('clock', clock_timestamp());`)
	expired := func(t *testing.T, db *simtest.DB) (names string) {
		const query = "select coalesce(string_agg(name, ' ' order by name), '') from leases where until < now() and until > $1"
		require.NoError(t, db.Pool().QueryRow(t.Context(), query, time.Now().Add(-3*time.Hour)).Scan(&names))
		return names
	}
	const past = "clock expired literal now statement"
	require.Equal(t, past, expired(t, simtest.New(t, schema)))
	synctest.Test(t, func(t *testing.T) {
		db := simtest.New(t, schema)
		require.Equal(t, past, expired(t, db))
	})
	require.Equal(t, past, expired(t, simtest.New(t, schema)))
}
