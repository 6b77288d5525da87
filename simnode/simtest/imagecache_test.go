package simtest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/simsupport/migration"
	"github.com/anywriter/anywriter/internal/simsupport/sqlfile"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// released is the build information of a program that requires a version of this module.
func released() *debug.BuildInfo {
	return &debug.BuildInfo{GoVersion: "go1.27.0", Deps: []*debug.Module{
		{Path: ownModule, Sum: "h1:own"}, {Path: "golang.org/x/text", Sum: "h1:text"}, {Path: "example.com/other"},
	}}
}

func temporaryCache(t testing.TB) *imageCache {
	t.Setenv(cacheVariable, t.TempDir())
	cache, err := openImageCache(released())
	require.NoError(t, err)
	require.NotNil(t, cache)
	return cache
}

func planOf(t testing.TB, sql string) *migration.Plan {
	plan, err := migration.Read(fstest.MapFS{"1.sql": {Data: []byte(sql)}}, "")
	require.NoError(t, err)
	return plan
}

// inNewProcess returns a schema that shares nothing with others but the cache.
func inNewProcess(plan *migration.Plan, cache *imageCache) *Schema {
	b := &builder{plan: plan, cache: cache}
	return &Schema{get: func() (*builder, error) { return b, nil }}
}

func queryText(t *testing.T, db *DB, sql string) (text string) {
	require.NoError(t, db.Pool().QueryRow(t.Context(), sql).Scan(&text), sql)
	return text
}

func TestKeptImageServesAnotherProcess(t *testing.T) {
	cache := temporaryCache(t)
	plan := planOf(t, `create function norm(s text) returns text language sql immutable as 'select lower(s)';
		create role app; create table users (id serial primary key, name text, token uuid default gen_random_uuid(), at timestamptz default now());
		insert into users (name) values ('B'), ('A'); alter table users add n int default 7; create unique index on users (norm(name));
		do $$ begin create extension postgis; exception when others then null; end $$`)
	for name, options := range map[string][]Option{"default": nil, "15": {ServerVersion(15)}, "shop": {Database("shop")}} {
		t.Run(name, func(t *testing.T) {
			var seen [2]string
			var warnings [2][]string
			for i := range seen {
				synctest.Test(t, func(t *testing.T) {
					schema := inNewProcess(plan, cache)
					db := New(t, schema, append(options, OnPostgres(""))...)
					seen[i] = queryText(t, db, `select concat_ws(' ', string_agg(u::text, ' '), nextval('users_id_seq'), 'app'::regrole,
						current_database(), version(), max(at) < now()) from users u`)
					_, err := db.Pool().Exec(t.Context(), "insert into users (name) values ('a')")
					require.ErrorContains(t, err, "23505")
					warnings[i] = schema.build(t, db.settings.target(t)).warnings
				})
			}
			require.Equal(t, seen[0], seen[1], "a second build has other tokens")
			require.NotEmpty(t, warnings[0])
			require.Equal(t, warnings[0], warnings[1])
		})
	}
}

func TestKeptImageOfDSQL(t *testing.T) {
	cache, plan := temporaryCache(t), planOf(t, "create table t (id uuid primary key); insert into t values (gen_random_uuid())")
	var seen [2]string
	for i := range seen {
		synctest.Test(t, func(t *testing.T) {
			seen[i] = queryText(t, New(t, inNewProcess(plan, cache), OnDSQL()), "select id::text from t")
		})
	}
	require.Equal(t, seen[0], seen[1])
}

func TestImageThatHasReadTheClockExpires(t *testing.T) {
	const table = "create table t (at timestamptz default now(), clock timetz);"
	for sql, expires := range map[string]bool{
		"insert into t values ('2020-01-01'), ('infinity')": false,
		"insert into t default values":                      true,
		"insert into t values (current_date)":               true,
		"insert into t values ('yesterday')":                true,
		"insert into t values (clock_timestamp())":          true,
		"insert into t values (null, '12:00')":              true,
		"copy t (at) from stdin;\nnow\n\\.\n":               true,
		"create table u as select uuidv7()":                 true,
		"create table u as select age('2020-01-01'::date)":  true,
	} {
		cache, plan, where := temporaryCache(t), planOf(t, table+sql), target{version: 18}
		image, err := (&builder{plan: plan}).build(where)
		require.NoError(t, err, sql)
		synctest.Test(t, func(t *testing.T) {
			builds := 0
			for _, wait := range []time.Duration{0, clockLifetime - time.Second, time.Second} {
				virtualtime.Sleep(wait)
				_, err := cache.get(plan, where, func() (built, error) { builds++; return image, nil })
				require.NoError(t, err)
			}
			require.Equal(t, map[bool]int{false: 1, true: 2}[expires], builds, sql)
		})
	}
}

func TestFailedBuildIsNotKept(t *testing.T) {
	cache, plan, failure := temporaryCache(t), planOf(t, "select"), errors.New("failure")
	for range 2 {
		_, err := cache.get(plan, target{}, func() (built, error) { return built{}, failure })
		require.ErrorIs(t, err, failure)
	}
}

func TestKeyHasAllInputs(t *testing.T) {
	cache, plan := temporaryCache(t), planOf(t, "select 1")
	first := cache.key(plan, target{})
	require.Equal(t, first, cache.key(planOf(t, "select 1"), target{}))
	require.NotEqual(t, first, cache.key(planOf(t, "select 2"), target{}))
	for _, where := range []target{{virtualTime: true}, {dsql: true}, {version: 16}, {database: "shop"}} {
		require.NotEqual(t, first, cache.key(plan, where), "%+v", where)
	}
	require.NotEqual(t, first, (&imageCache{code: "other"}).key(plan, target{}))
	t.Setenv("PGTZ", "Asia/Tokyo")
	require.NotEqual(t, first, cache.key(plan, target{}))
}

func TestIdentifyCode(t *testing.T) {
	usual, _ := identifyCode(released())
	for name, c := range map[string]struct {
		change      func(*debug.BuildInfo)
		known, same bool
	}{
		"unrelated module":     {func(i *debug.BuildInfo) { i.Deps = i.Deps[:2] }, true, true},
		"own version":          {func(i *debug.BuildInfo) { i.Deps[0].Sum = "h1:new" }, true, false},
		"dependency's version": {func(i *debug.BuildInfo) { i.Deps[1].Sum = "h1:new" }, true, false},
		"fork":                 {func(i *debug.BuildInfo) { i.Deps[0].Replace = &debug.Module{Sum: "h1:fork"} }, true, false},
		"Go":                   {func(i *debug.BuildInfo) { i.GoVersion = "go1.27.1" }, true, false},
		"no cgo":               {func(i *debug.BuildInfo) { i.Settings = []debug.BuildSetting{{Key: "CGO_ENABLED", Value: "0"}} }, true, false},
		"main module":          {func(i *debug.BuildInfo) { i.Deps = i.Deps[1:] }, false, false},
		"vendored":             {func(i *debug.BuildInfo) { i.Deps[0].Sum = "" }, false, false},
		"replaced by a folder": {func(i *debug.BuildInfo) { i.Deps[1].Replace = &debug.Module{Path: "../text"} }, false, false},
	} {
		info := released()
		c.change(info)
		code, known := identifyCode(info)
		require.Equal(t, [2]bool{c.known, c.same}, [2]bool{known, code == usual}, name)
	}
}

func TestCacheVariable(t *testing.T) {
	open := func(value string, info *debug.BuildInfo) *imageCache {
		t.Setenv(cacheVariable, value)
		cache, err := openImageCache(info)
		require.NoError(t, err)
		return cache
	}
	require.Nil(t, open("off", released()))
	own, _ := debug.ReadBuildInfo()
	require.Nil(t, open("", own), "the tests of this module must keep no image")
	if user, err := os.UserCacheDir(); err == nil {
		require.Equal(t, filepath.Join(user, "anywriter", "schemas"), open("", released()).folder.Path)
	}
	t.Setenv(cacheVariable, "0")
	_, err := openImageCache(released())
	require.ErrorContains(t, err, "want off")
}

// BenchmarkFurtherBinary reports the processor time until the first test of a process has its schema of 600
// migrations, with and without an image that another process has kept.
//
//	go test ./simnode/simtest -run '^$' -bench FurtherBinary -benchtime 5x
func BenchmarkFurtherBinary(b *testing.B) {
	files := fstest.MapFS{}
	for i := range 600 {
		sql := []string{
			`create table t%[1]d (id bigserial primary key, parent bigint references t0, name text not null unique,
				state text check (state in ('new', 'done')), created_at timestamptz not null default now());
				insert into t%[1]d (name) values ('first')`,
			"alter table t%[1]d add note text, add total numeric not null default 0",
			"create index on t%[1]d (created_at); create index on t%[1]d (lower(note)) where total > 0",
			"alter table t%[1]d drop state; create view v%[1]d as select id, name from t%[1]d",
		}[i%4]
		files[fmt.Sprintf("%04d.sql", i)] = &fstest.MapFile{Data: fmt.Appendf(nil, sql, i/4)}
	}
	for _, cache := range []*imageCache{nil, temporaryCache(b)} {
		b.Run(fmt.Sprint("kept=", cache != nil), func(b *testing.B) {
			load := func() {
				plan, err := migration.Read(files, "")
				require.NoError(b, err)
				sqlfile.SchemaOf(plan)
				inNewProcess(plan, cache).build(b, target{})
			}
			load()
			b.ReportAllocs()
			began := longtest.CPUTime()
			for b.Loop() {
				load()
			}
			b.ReportMetric((longtest.CPUTime()-began).Seconds()*1e3/float64(b.N), "cpu-ms/op")
		})
	}
}
