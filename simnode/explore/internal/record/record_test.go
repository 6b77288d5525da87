package record

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A token of version 1 must open in every later version.
func TestTokenV1(t *testing.T) {
	const token = "v1.a2b1.b-after-00c0ffee-3.a-40001-0000002a-1"
	plan, err := ParseToken(token, 2)
	require.NoError(t, err)
	require.Equal(t, Plan{Serial: []int{1, 2}, Order: []int{1, 1, 2}, Faults: []Fault{
		{CutAfter, Point{2, 0xc0ffee, 3}, Reset}, {Conflict, Point{1, 42, 1}, Reset},
	}}, plan)
	require.Equal(t, token, plan.Token())
	require.Equal(t, uint32(0x281eaa33), ReadText("UPDATE accounts SET balance = balance + 10 WHERE id = 2").Shape)
}

func TestTokenV2(t *testing.T) {
	const token = "v2.together.a1.a-after-00c0ffee-3-57P01.a-before-0000002a-1"
	plan, err := ParseToken(token, 1)
	require.NoError(t, err)
	require.Equal(t, []Fault{{CutAfter, Point{1, 0xc0ffee, 3}, Shutdown}, {CutBefore, Point{1, 42, 1}, Reset}}, plan.Faults)
	require.True(t, plan.Together)
	require.Equal(t, token, plan.Token())
}

func TestTokenV3(t *testing.T) {
	const token = "v3.a1.a-57014-0000002a-2"
	plan, err := ParseToken(token, 1)
	require.NoError(t, err)
	require.Equal(t, []Fault{{Timeout, Point{1, 42, 2}, Reset}}, plan.Faults)
	require.Equal(t, token, plan.Token())
}

func TestTokenV5(t *testing.T) {
	const token = "v5.idle"
	plan, err := ParseToken(token, 1)
	require.NoError(t, err)
	require.True(t, plan.ClosesIdle)
	require.Empty(t, plan.Faults)
	require.Equal(t, token, plan.Token())
}

func TestBadTokens(t *testing.T) {
	for token, want := range map[string]string{
		"":                            "doesn't begin with v1",
		"v1.a-after-00000000-1-close": "no order and no fault",
		"v2.a-40001-00000000-1-close": "no order and no fault",
		"v2.a-57014-00000000-1":       "no order and no fault",
		"v3.a-XX000-00000000-1":       "no order and no fault",
		"v5.a1":                       "doesn't begin with v1",
		"v1.":                         "no order and no fault",
		"v1.a0":                       "no order and no fault",
		"v1.a1.b1":                    "no order and no fault",
		"v1.a-none-00000000-1":        "no order and no fault",
		"v1.c1":                       "needs 3 copies, not 2",
		"v1.z-before-00000000-1":      "needs 26 copies, not 2",
	} {
		_, err := ParseToken(token, 2)
		require.ErrorContains(t, err, want, token)
	}
}

func FuzzParseToken(f *testing.F) {
	f.Add("v1.a2b1.b-after-00c0ffee-3")
	f.Add("v1.a1a1")
	f.Add("v2.a-before-00c0ffee-1-kill")
	f.Fuzz(func(t *testing.T, token string) {
		plan, err := ParseToken(token, MaxCopies)
		if err != nil || len(plan.Order) > 99_999 {
			return
		}
		again, err := ParseToken(plan.Token(), MaxCopies)
		require.NoError(t, err)
		require.Equal(t, plan, again)
	})
}

func TestRoles(t *testing.T) {
	for sql, want := range map[string]Role{
		"-- ping": Ping, ";": Ping, "select 1": Ping, "SHOW simnode.role": Ping, `deallocate "s1"`: Ping,
		"begin isolation level serializable": Setup, "set search_path = a": Setup, "savepoint a": Setup,
		"select 1 from t": Reads, "select now()": Reads,
		"select 1 from t for update": Works, "select pg_advisory_lock(1)": Works, "begin; delete from t": Works,
		"fetch 1 from c": Works, "execute p": Works, "set constraints all immediate": Works, "discard all": Works,
		"end": Commits, "rollback": RollsBack, "rollback to a": RollsBack,
	} {
		require.Equal(t, want, ReadText(sql).Role, sql)
	}
}

func TestShapeLeavesOutLiterals(t *testing.T) {
	shape := ReadText("insert into t values (1, 'it''s 12:00') /* trace 4 */").Shape
	require.Equal(t, shape, ReadText("INSERT INTO t VALUES (250, 'x');").Shape)
	require.NotEqual(t, shape, ReadText("insert into u values (1, 'x')").Shape)
}
