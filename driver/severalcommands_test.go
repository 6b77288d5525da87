package driver_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
)

func TestOnlyReadsMayFollowTheFirstCommandOfAQuery(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db, control := drivertest.OpenShared(t), drivertest.OpenPgx(t)
		_, err := db.Exec(`drop table if exists injected; create table injected as select 1 as id;
			create or replace function empty_injected() returns void language sql as 'delete from injected'`)
		require.NoError(t, err)
		const query = "select id from injected where id = "
		for _, input := range []string{
			"1; delete from injected", "1; select 1; delete from injected --", "1; drop table injected", "1; select empty_injected()",
			"1; with gone as (delete from injected returning 1) table gone", "1; commit; delete from injected",
			"1; select set_config('role', 'postgres', false)", `length('\'); delete from injected; --')`,
		} {
			drivertest.RequireState(t, control.QueryRow(query+input).Scan(new(int)), "42601")
			err := db.QueryRow(query + input).Scan(new(int))
			require.Equal(t, "1", valueOf(t, db, "select count(*) from injected"), input)
			drivertest.RequireState(t, err, "42601")
		}
		escaping := drivertest.OpenShared(t, "standard_conforming_strings=off")
		drivertest.RequireState(t, escaping.QueryRow(`select '\''; delete from injected; --'`).Scan(new(string)), "42601")

		for _, text := range []string{"table injected; select 2; -- end", "set local work_mem = '5MB'; table injected"} {
			require.Equal(t, "1", valueOf(t, db, text), text)
		}
	})
}
