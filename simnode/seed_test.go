package simnode_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

func TestSeedRepeatsRandomValuesButNotThoseOfAnImage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		draw := func(seed uint64, from *simnode.Image, node int) (string, *simnode.Image) {
			sim := simbed.Start(t, simnode.Config{InMemory: true, Seed: seed, Image: from})
			value := simbed.Value(t, simbed.Connect(t, sim, node), "select gen_random_uuid() || ' ' || random()")
			image, err := sim.Image(t.Context())
			require.NoError(t, err)
			return value, image
		}
		var image *simnode.Image
		seen := map[string]bool{}
		for range 3 {
			value, next := draw(7, image, 1)
			again, _ := draw(7, image, 2)
			require.Equal(t, value, again)
			for _, seed := range []uint64{0, 0, 8} {
				other, _ := draw(seed, image, 1)
				seen[other] = true
			}
			seen[value], image = true, next
		}
		require.Len(t, seen, 12)
	})
}

func TestSeedIsReportedUnlessItIsZero(t *testing.T) {
	for seed, want := range map[uint64]string{0: "", 1 << 63: "9223372036854775808"} {
		simbed.Virtual(t, simnode.Config{Seed: seed}, func(t *testing.T, sim *simnode.Sim) {
			require.Equal(t, want, simbed.Connect(t, sim, 2).PgConn().ParameterStatus("simnode.seed"))
		})
	}
}

func TestUUIDsOfVersion18FollowTheSeedAndVirtualTime(t *testing.T) {
	draw := func(seed uint64) (ids string) {
		simbed.Virtual(t, simnode.Config{Nodes: 1, Seed: seed, ServerVersion: 18}, func(t *testing.T, sim *simnode.Sim) {
			conn := simbed.Connect(t, sim, 1)
			ids = simbed.Value(t, conn, "select concat_ws(' ', uuidv4(), right(uuidv7()::text, 17), right(uuidv7('1 day')::text, 17))")
			virtualtime.Sleep(time.Second)
			require.Equal(t, `(00:00:00,"1 day")`, simbed.Value(t, conn, `select (uuid_extract_timestamp(uuidv7()) - at, uuid_extract_timestamp(uuidv7('1 day')) - at)::text
				from date_trunc('milliseconds', now()) at`))
		})
		return ids
	}
	require.Equal(t, draw(7), draw(7))
	require.NotEqual(t, draw(7), draw(8))
}
