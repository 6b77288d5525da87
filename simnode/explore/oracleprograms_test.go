package explore_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/anywriter/anywriter/simnode/explore"
)

const oracleSchema = `
create table users (id int primary key, name text, points int not null default 100, used bool not null default false,
	removed_at timestamptz, removed_by int, removed_millis bigint not null default 0, is_removed int not null default 0,
	seen_at timestamptz not null default '2020-01-01', paid_until timestamptz not null default '2040-01-01');
create table settings (owner int primary key, theme text not null default 'light');
create table profiles (owner int primary key, language text not null, page_size int not null);
create table wallets (owner int primary key, credit int not null default 0);
create table members (id serial primary key, owner int, team int, role text not null default 'member');
create table hosts (owner int primary key, banned bool not null default false);
create table jobs (id int primary key, done bool not null default false);
create table sessions (token text primary key);
create table notes (text text);
create table audit_log (text text);
create table invitations (name text primary key, code text);
insert into users (id, name) values (1, 'ann');
insert into jobs values (1), (2);
insert into sessions values ('0f8b2c6d41a97e35');`

// stepList is the statements of a program or of a handler. Its result is the last value that it has read.
// In a statement, {v} is that value, {c} the number of the copy, {name} the request's parameter, {ms} the
// Unix time in milliseconds, and {code} a short random code. A statement may begin with a verb:
//
//	try SQL      ignores an error
//	retry SQL    sends the statement once more after an error
//	need SQL     ends with errRefused unless the statement returns a row, and that isn't false
//	lack SQL     leaves the next statement out if this one returns a row
//	undo STEP    runs the step only if a later statement fails
//	begin        begins a transaction, unless one is open
//	say TEXT     makes the text the result
//	call PATH    calls the stub, and reads the ID of its response
//	hang         waits for the end of the program
//	exit         ends the service
type stepList []string

var errRefused = errors.New("refused")

// interpreter runs one script.
type interpreter struct {
	explore.Copy
	pool  *pgxpool.Pool
	conn  *pgxpool.Conn
	name  string
	value string
	exit  func() error
}

func (in *interpreter) run(ctx context.Context, s stepList) (_ string, err error) {
	var undo stepList
	for i := 0; i < len(s) && err == nil; i++ {
		step := strings.NewReplacer("{v}", in.value, "{c}", fmt.Sprint(in.Number), "{name}", in.name,
			"{ms}", fmt.Sprint(time.Now().UnixMilli()), "{code}", "k"+rand.Text()[:5]).Replace(s[i])
		var found bool
		switch verb, rest, _ := strings.Cut(step, " "); verb {
		case "try":
			_, _ = in.query(ctx, rest)
		case "retry":
			if _, err = in.query(ctx, rest); err != nil {
				_, err = in.query(ctx, rest)
			}
		case "need":
			if found, err = in.query(ctx, rest); err == nil && (!found || in.value == "false") {
				err = errRefused
			}
		case "lack":
			if found, err = in.query(ctx, rest); found {
				i++
			}
		case "undo":
			undo = append(undo, rest)
		case "begin":
			if in.conn == nil || in.conn.Conn().PgConn().TxStatus() != 'T' {
				_, err = in.query(ctx, step)
			}
		case "say":
			in.value = rest
		case "call":
			err = in.call(rest)
		case "hang":
			<-ctx.Done()
		case "exit":
			err = in.exit()
		default:
			_, err = in.query(ctx, step)
		}
	}
	if err != nil && undo != nil {
		_, _ = in.run(ctx, undo)
	}
	return in.value, err
}

// query keeps its connection until that breaks.
func (in *interpreter) query(ctx context.Context, sql string) (found bool, err error) {
	if in.conn != nil && in.conn.Conn().IsClosed() {
		in.release()
	}
	if in.conn == nil {
		if in.conn, err = in.pool.Acquire(ctx); err != nil {
			return false, err
		}
	}
	rows, _ := in.conn.Query(ctx, sql, pgx.QueryExecModeSimpleProtocol) // the rows have the error
	all, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) ([]any, error) { return row.Values() })
	if len(all) > 0 {
		in.value = fmt.Sprint(all[0][0])
	}
	return len(all) > 0, err
}

func (in *interpreter) release() {
	if in.conn != nil {
		in.conn.Release()
		in.conn = nil
	}
}

const chargeID = "ch_48151623"

func (in *interpreter) call(path string) error {
	response, err := http.Post(in.StubURL("PAY")+path, "text/plain", nil)
	if err != nil {
		return err
	}
	in.value = chargeID
	return response.Body.Close()
}

// program makes a refusal a result. With keepsConnection, its connection outlives it, as one of a pool does.
func (s stepList) program(keepsConnection bool) explore.Program {
	return func(ctx context.Context, c explore.Copy) (string, error) {
		pool, err := pgxpool.New(ctx, c.URL)
		if err != nil {
			return "", err
		}
		in := &interpreter{Copy: c, pool: pool}
		result, err := in.run(ctx, s)
		if end := func() { in.release(); pool.Close() }; keepsConnection {
			context.AfterFunc(ctx, end)
		} else {
			end()
		}
		if errors.Is(err, errRefused) {
			return "refused", nil
		}
		return result, err
	}
}

func programs(list ...explore.Program) explore.Config {
	return explore.Config{
		Programs: list, Budget: explore.Budget{Runs: 60}, Stubs: []explore.Stub{{Name: "PAY", Response: []byte(`{"id": "` + chargeID + `"}`)}},
		Init: func(ctx context.Context, url string) error {
			_, err := stepList{oracleSchema}.program(false)(ctx, explore.Copy{URL: url})
			return err
		},
	}
}

func alone(steps ...string) explore.Config { return programs(stepList(steps).program(false)) }

func twoCopies(steps ...string) explore.Config {
	return programs(stepList(steps).program(false), stepList(steps).program(false))
}

// route is a handler, and the requests that the client sends to it.
type route struct {
	pattern string
	steps   stepList
	// queries has the query of each request. nil means one request without a query.
	queries []string
}

// api explores each request of a service. A refusal has the status 409, and the last value as its body.
func api(routes ...route) explore.Config {
	cfg := programs(func(ctx context.Context, c explore.Copy) (_ string, err error) {
		for _, r := range routes {
			method, path, _ := strings.Cut(r.pattern, " ")
			for i := range max(len(r.queries), 1) {
				err = errors.Join(err, sendToRoute(ctx, method, c.ServiceURL+path+"?"+append(r.queries, "")[i]))
			}
		}
		return "", err
	})
	cfg.EachRequest, cfg.Budget.Runs = true, 200
	cfg.Service = func(ctx context.Context, c explore.Copy) error { return serve(ctx, c, routes) }
	return cfg
}

func sendToRoute(ctx context.Context, method, url string) error {
	request, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		return err
	}
	request.AddCookie(&http.Cookie{Name: "session", Value: "0f8b2c6d41a97e35"})
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, response.Body)
	return errors.Join(err, response.Body.Close())
}

func serve(ctx context.Context, c explore.Copy, routes []route) error {
	pool, err := pgxpool.New(ctx, c.URL)
	if err != nil {
		return err
	}
	defer pool.Close()
	// open has the connections that a request has left in a transaction. The next request goes on with one.
	open := make(chan *pgxpool.Conn, pool.Config().MaxConns)
	defer func() {
		for len(open) > 0 {
			(<-open).Release()
		}
	}()
	mux := http.NewServeMux()
	server := http.Server{Handler: mux}
	for _, r := range routes {
		mux.HandleFunc(r.pattern, func(w http.ResponseWriter, request *http.Request) {
			in := &interpreter{Copy: c, pool: pool, name: request.FormValue("name"), exit: server.Close}
			select {
			case in.conn = <-open:
			default:
			}
			result, err := in.run(ctx, r.steps)
			if in.conn != nil && err == nil && in.conn.Conn().PgConn().TxStatus() == 'T' {
				open <- in.conn
			} else {
				in.release()
			}
			switch {
			case errors.Is(err, errRefused):
				w.WriteHeader(http.StatusConflict)
			case err != nil:
				w.WriteHeader(http.StatusInternalServerError)
			}
			fmt.Fprint(w, result)
		})
	}
	listener, err := net.Listen("tcp", strings.TrimPrefix(c.ServiceURL, "http://"))
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	return server.Serve(listener)
}
