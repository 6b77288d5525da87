package apps_test

import (
	"testing"

	"github.com/jmoiron/sqlx"
	"github.com/stretchr/testify/require"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/pgdialect"
	"xorm.io/xorm"
	"xorm.io/xorm/dialects"
)

func TestSqlx(t *testing.T) {
	dsn := start(t)
	sqlx.BindDriver("anywriter", sqlx.DOLLAR) // once, before the first use
	db, err := sqlx.Connect("anywriter", dsn)
	require.NoError(t, err)
	defer db.Close()

	_, err = db.Exec("create table person (id int primary key, name text)")
	require.NoError(t, err)
	type person struct {
		ID   int
		Name string
	}
	_, err = db.NamedExec("insert into person (id, name) values (:id, :name)", []person{{1, "a"}, {2, "b"}})
	require.NoError(t, err)
	var people []person
	query, args, err := sqlx.In("select * from person where id in (?) order by id", []int{1, 2})
	require.NoError(t, err)
	require.NoError(t, db.Select(&people, db.Rebind(query), args...))
	require.Equal(t, []person{{1, "a"}, {2, "b"}}, people)
}

func TestXorm(t *testing.T) {
	dsn := start(t)
	dialects.RegisterDriver("anywriter", dialects.QueryDriver("postgres")) // once, before the first use
	engine, err := xorm.NewEngine("anywriter", dsn)
	require.NoError(t, err)
	defer engine.Close()

	type Person struct {
		ID   int64 `xorm:"pk"`
		Name string
	}
	require.NoError(t, engine.Sync(new(Person)))
	_, err = engine.Insert(&Person{1, "a"})
	require.NoError(t, err)
	found := Person{ID: 1}
	ok, err := engine.Get(&found)
	require.NoError(t, err)
	require.True(t, ok)
	require.Equal(t, "a", found.Name)
}

func TestBun(t *testing.T) {
	db := open(t)
	b := bun.NewDB(db, pgdialect.New())

	type Person struct {
		ID   int64 `bun:",pk,autoincrement"`
		Name string
	}
	_, err := b.NewCreateTable().Model((*Person)(nil)).Exec(t.Context())
	require.NoError(t, err)
	p := Person{Name: "a"}
	_, err = b.NewInsert().Model(&p).Exec(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, 1, p.ID)
}
