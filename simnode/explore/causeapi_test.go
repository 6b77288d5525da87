package explore_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/anywriter/anywriter/simnode/explore"
)

const causeSchema = `
create table sessions (sid text primary key);
create table profiles (id int primary key, name text, city text, visits int not null default 0);
create table t1 (n int); create table t2 (n int); create table t3 (n int); create table log (what text);
create table folders (id int primary key);
create table files (id serial primary key, size int, folder_id int);
create table coupons (id int primary key, used bool not null default false);
create table gifts (id int primary key, used bool not null default false);
insert into sessions values ('s'); insert into profiles values (1, 'ann', 'Rome'); insert into folders values (1);
insert into coupons values (1); insert into gifts values (1);`

// lookUpSession sends as many reads as a framework's middleware does.
func (c apiCall) lookUpSession() {
	for range 5 {
		c.query("select sid from sessions where sid = $1 and sid is not null and sid not in (select sid from sessions where sid = 'revoked')", "s")
	}
}

// saveProfile changes one column, and writes the whole row back.
func (c apiCall) saveProfile(change func(name, city *string, visits *int)) string {
	var name, city string
	var visits int
	refuseIf(c.pool.QueryRow(c.Context(), "select name, city, visits from profiles where id = 1").Scan(&name, &city, &visits) != nil, http.StatusInternalServerError)
	if change(&name, &city, &visits); c.FormValue("session") != "" {
		c.lookUpSession()
	}
	return c.query("update profiles set name = $1, city = $2, visits = $3 where id = 1", name, city, visits)
}

// causeRoutes has bugs that several routes share, and bugs that only look alike.
var causeRoutes = map[string]func(apiCall) string{
	"POST /commit/{table}": func(c apiCall) string {
		tx, err := c.pool.Begin(c.Context())
		refuseIf(err != nil, http.StatusInternalServerError)
		defer func() { _ = tx.Rollback(c.Context()) }()
		_, err = tx.Exec(c.Context(), "insert into "+c.PathValue("table")+" values (0)")
		refuseIf(err != nil, http.StatusInternalServerError)
		_ = tx.Commit(c.Context())
		return ""
	},
	"POST /transaction/{table}": func(c apiCall) string {
		_ = pgx.BeginFunc(c.Context(), c.pool, func(tx pgx.Tx) error {
			_, err := tx.Exec(c.Context(), "insert into "+c.PathValue("table")+" values (0)")
			return err
		})
		return ""
	},
	"POST /logged/{table}": func(c apiCall) string {
		c.query("insert into " + c.PathValue("table") + " values (0)")
		_, _ = c.pool.Exec(c.Context(), "insert into log values ('added')")
		return ""
	},
	"POST /name":  func(c apiCall) string { return c.saveProfile(func(name, _ *string, _ *int) { *name = "bob" }) },
	"POST /city":  func(c apiCall) string { return c.saveProfile(func(_, city *string, _ *int) { *city = "Oslo" }) },
	"POST /visit": func(c apiCall) string { return c.saveProfile(func(_, _ *string, visits *int) { *visits++ }) },
	"POST /bonus": func(c apiCall) string {
		return c.query("update profiles set visits = $1 where id = 1", c.query("select (visits + 7)::text from profiles where id = 1"))
	},
	"POST /redeem/{table}": func(c apiCall) string {
		refuseIf(c.query("select 'free' from "+c.PathValue("table")+" where not used") == "", http.StatusConflict)
		return c.query("with used as (insert into log values ('paid')) update " + c.PathValue("table") + " set used = true")
	},
	"POST /files": func(c apiCall) string {
		refuseIf(c.query("select 'found' from folders where id = $1", 1) == "", http.StatusNotFound)
		return c.query("insert into files (size, folder_id) values (1, $1)", 1)
	},
	"DELETE /folder": func(c apiCall) string {
		return c.query("with gone as (delete from files where folder_id = 1) delete from folders where id = 1")
	},
	"POST /exit/{table}": func(c apiCall) string {
		if _, err := c.pool.Exec(c.Context(), "insert into "+c.PathValue("table")+" values (0)"); err != nil {
			_ = c.Context().Value(http.ServerContextKey).(*http.Server).Close()
		}
		return ""
	},
	"POST /denied": func(c apiCall) string {
		_, _ = c.pool.Exec(c.Context(), "insert into log values ('denied')")
		panic(status(http.StatusForbidden))
	},
	"POST /api/2.0/count": func(c apiCall) (n string) {
		_ = c.pool.QueryRow(c.Context(), "select count(*)::text from profiles").Scan(&n)
		return n + c.query("insert into t1 values (0)")
	},
}

// causeConfig explores some requests to causeRoutes.
func causeConfig(requests ...string) explore.Config {
	cfg := apiConfig(send(requests...))
	cfg.Init = func(ctx context.Context, url string) error { return execSQL(ctx, url, causeSchema) }
	cfg.Stubs, cfg.Budget.Runs = nil, 1000
	cfg.Service = func(ctx context.Context, c explore.Copy) error {
		pool, err := pgxpool.New(ctx, c.URL)
		if err != nil {
			return err
		}
		defer pool.Close()
		mux := http.NewServeMux()
		for pattern, handle := range causeRoutes {
			mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
				defer func() {
					if s := recover(); s != nil {
						w.WriteHeader(int(s.(status)))
					}
				}()
				fmt.Fprint(w, handle(apiCall{Request: r, Copy: c, response: w, pool: pool}))
			})
		}
		listener, err := net.Listen("tcp", strings.TrimPrefix(c.ServiceURL, "http://"))
		if err != nil {
			return err
		}
		server := http.Server{Handler: mux}
		context.AfterFunc(ctx, func() { _ = server.Close() })
		return server.Serve(listener)
	}
	return cfg
}
