package sql_test

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/cockroachdb/datadriven"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// The scripts in testdata/commands hold what PostgreSQL 15 answers to commands of a
// session: `sql` runs a query string, `copyin` one whose data are the lines below it, and
// `copyout` shows the data of a COPY. `local` is for what only the simulator answers so.
// Rewriting with
//
//	go test ./simnode/internal/sql -run TestCommandsOnPostgreSQL -rewrite
//
// takes PostgreSQL's answers as the truth.

func TestCommands(t *testing.T) {
	sim := simbed.Start(t, simnode.Config{InMemory: true, ServerVersion: refereeVersion})
	cfg, err := pgx.ParseConfig("postgres://postgres@" + sim.Node(1).Addr() + "/postgres?sslmode=disable")
	require.NoError(t, err)
	cfg.DialFunc = sim.Dial
	commands(t, cfg, false)
}

func TestCommandsOnPostgreSQL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	cfg, err := pgx.ParseConfig(referee(t).DSN())
	require.NoError(t, err)
	commands(t, cfg, true)
}

func commands(t *testing.T, cfg *pgx.ConnConfig, postgres bool) {
	datadriven.Walk(t, "testdata/commands", func(t *testing.T, path string) {
		r := &commander{}
		cfg.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
			fmt.Fprintf(&r.out, "%s: %s\n", n.Severity, n.Message)
		}
		cfg.OnNotification = func(_ *pgconn.PgConn, n *pgconn.Notification) {
			fmt.Fprintf(&r.out, "notified: %s %q\n", n.Channel, n.Payload)
		}
		conn, err := pgx.ConnectConfig(t.Context(), cfg)
		require.NoError(t, err)
		defer func() { require.NoError(t, conn.Close(context.Background())) }()
		r.conn = conn.PgConn()
		_, err = r.conn.Exec(t.Context(), "drop schema public cascade; create schema public; set timezone to 'UTC'").ReadAll()
		require.NoError(t, err)
		r.out.Reset()
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if postgres && d.Cmd == "local" {
				return d.Expected
			}
			return r.command(t, d)
		})
	})
}

// hexByte stands for a byte that is no text in a script: in the data of `copyin`, and of `copyout bytes`.
var hexByte = regexp.MustCompile(`<[0-9A-F]{2}>`)

func byteOf(mark string) string {
	b, _ := hex.DecodeString(mark[1:3])
	return string(b)
}

// commander runs the commands of one script.
type commander struct {
	conn *pgconn.PgConn
	out  bytes.Buffer
}

func (r *commander) command(t *testing.T, d *datadriven.TestData) string {
	defer r.out.Reset()
	switch d.Cmd {
	case "sql", "local":
		r.query(t.Context(), d.Input)
	case "copyin":
		sql, data, _ := strings.Cut(d.Input, "\n")
		if data != "" {
			data += "\n"
		}
		data = strings.NewReplacer("<CR>", "\r", "<EMPTY>", "", "<LAST>\n", "").Replace(data)
		tag, err := r.conn.CopyFrom(t.Context(), strings.NewReader(hexByte.ReplaceAllStringFunc(data, byteOf)), sql)
		r.end(tag, err)
	case "copyout":
		var data bytes.Buffer
		tag, err := r.conn.CopyTo(t.Context(), &data, d.Input)
		for _, b := range data.Bytes() {
			if b >= utf8.RuneSelf && d.HasArg("bytes") {
				fmt.Fprintf(&r.out, "<%02X>", b)
			} else {
				r.out.WriteByte(b)
			}
		}
		r.end(tag, err)
	default:
		t.Fatalf("unknown command %q", d.Cmd)
	}
	return r.out.String()
}

func (r *commander) end(tag pgconn.CommandTag, err error) {
	if err == nil {
		fmt.Fprintf(&r.out, "%s\n", tag)
		return
	}
	e, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		fmt.Fprintf(&r.out, "%v\n", err)
		return
	}
	fmt.Fprintf(&r.out, "ERROR %s: %s\n", e.Code, e.Message)
	for _, f := range []struct{ name, value string }{{"DETAIL", e.Detail}, {"HINT", e.Hint}, {"CONTEXT", e.Where}} {
		if f.value != "" {
			fmt.Fprintf(&r.out, "%s: %s\n", f.name, f.value)
		}
	}
}

func (r *commander) query(ctx context.Context, sql string) {
	results := r.conn.Exec(ctx, sql)
	for results.NextResult() {
		reader := results.ResultReader()
		var names []string
		for _, f := range reader.FieldDescriptions() {
			names = append(names, f.Name)
		}
		if names != nil {
			r.out.WriteString(strings.Join(names, " | ") + "\n")
		}
		for reader.NextRow() {
			var parts []string
			for _, v := range reader.Values() {
				if v == nil {
					parts = append(parts, "NULL")
				} else {
					parts = append(parts, string(v))
				}
			}
			r.out.WriteString(strings.Join(parts, " | ") + "\n")
		}
		if tag, err := reader.Close(); err == nil {
			r.end(tag, nil)
		}
	}
	if err := results.Close(); err != nil {
		r.end(pgconn.CommandTag{}, err)
	}
}
