package sql_test

import (
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// checkPOSIXZones tries each use of a zone. daylightCode is the SQLSTATE for a valid zone with daylight saving time.
func checkPOSIXZones(t *testing.T, conn *pgx.Conn, daylightCode string) {
	check := func(code, sql string) {
		_, err := conn.Exec(t.Context(), sql)
		assert.Equal(t, code, simbed.CodeOf(err), sql)
	}
	for code, zones := range map[string][]string{
		daylightCode: {"CET-1CEST,M3.5.0,M10.5.0/3", "est5edt,m3.2.0,m11.1.0", "AAA5BBB", "AAA5:30BBB4", "<+03>-3<+04>,J60,300/-1:30"},
		"22023": {
			"Europe/Nowhere", "EST5EDT,M3.2.0", "EST5EDT,foo,bar", "EST5EDT,M13.2.0,M11.1.0", "EST5EDT,M3.6.0,M11.1.0", "EST5EDT,M3.2.7,M11.1.0",
			"EST5EDT,J0,J5", "EST5EDT,0,366", "EST5EDT,0,5/168", "AAA168BBB", "AAA5:60BBB", "AAA5,M3.2.0,M11.1.0", "AAA5<>", "<AAA5",
		},
	} {
		for _, zone := range zones {
			for _, use := range []string{
				"select now() at time zone '%s'", "select localtimestamp at time zone '%s'", "select current_time at time zone '%s'",
				"select date_trunc('day', now(), '%s')", "select make_timestamptz(2020, 7, 1, 0, 0, 0, '%s')", "set time zone '%s'",
			} {
				check(code, fmt.Sprintf(use, zone))
			}
		}
	}
	check(daylightCode, "select timestamptz '2020-07-01 12:00 CET-1CEST'")
	for zone, want := range map[string]string{"EST5EDT": "08:00:00", "UTC+3": "09:00:00", "<+0330>-3:30": "15:30:00", "UTC+20": "16:00:00"} {
		assert.Equal(t, want, simbed.Value(t, conn, "select (timestamptz '2020-07-01 12:00Z' at time zone '"+zone+"')::time::text"), zone)
	}
}

func TestAPOSIXZoneWithDaylightSavingTimeIsAMissingFeature(t *testing.T) {
	checkPOSIXZones(t, simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, ServerVersion: refereeVersion}), 1), "0A000")
}

func TestPOSIXZonesAgreeWithPostgreSQL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	conn, err := pgx.Connect(t.Context(), referee(t).DSN())
	require.NoError(t, err)
	defer conn.Close(t.Context())
	checkPOSIXZones(t, conn, "")
}
