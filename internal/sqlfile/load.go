package sqlfile

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// Error is a mistake in a file.
type Error struct {
	File string
	Line int // from 1
	// Err is a *pgconn.PgError if the server has refused a statement.
	Err error
}

// Error returns the file, the line and the reason, with the server's SQLSTATE, detail and hint.
func (e *Error) Error() string {
	var refused *pgconn.PgError
	if !errors.As(e.Err, &refused) {
		return fmt.Sprintf("%s:%d: %v", e.File, e.Line, e.Err)
	}
	message, _, cut := strings.Cut(refused.Message, "\n") // after an open quote it has the rest of the file
	if cut {
		message += "…"
	}
	text := fmt.Sprintf("%s:%d: %s (SQLSTATE %s)", e.File, e.Line, message, refused.Code)
	for _, more := range []string{refused.Detail, refused.Hint} {
		if more != "" {
			text += "\n\t" + more
		}
	}
	return text
}

// Unwrap returns Err.
func (e *Error) Unwrap() error { return e.Err }

// Load runs SQL files on conn, which must not be in a transaction, and stops at the first mistake,
// which it returns as an *Error.
//
// A pattern is a file, a glob or a folder; without patterns the root of fsys is loaded. A folder
// stands for its *.sql files, or for those of its subfolders if it has none. The patterns run in
// the order given, and the files of each in the natural order of their names: 2 before 10. A
// pattern that matches nothing is an error, and so is a file that leaves a transaction open.
//
// A migration runs in one transaction where its tool would use one. In the output of pg_dump,
// owners and privileges of roles that don't exist are skipped, and its settings end with the file.
func Load(ctx context.Context, conn *pgconn.PgConn, fsys fs.FS, patterns ...string) error {
	names, err := Find(fsys, patterns...)
	if err != nil {
		return err
	}
	for _, name := range names {
		text, err := fs.ReadFile(fsys, name)
		if err != nil {
			return err
		}
		s, err := parse(name, string(text))
		if err != nil {
			return err
		}
		if err := s.run(ctx, conn); err != nil {
			if conn.TxStatus() != 'I' {
				_ = conn.Exec(ctx, "rollback").Close() // the first error says more
			}
			return err
		}
	}
	return nil
}

// run sends the statements of a script.
func (s *script) run(ctx context.Context, conn *pgconn.PgConn) error {
	all := s.statements
	if s.atomic {
		all = append([]statement{{sql: "begin", line: all[0].line}}, all...)
		all = append(all, statement{sql: "commit", line: all[len(all)-1].line})
	}
	if s.dump {
		all = append(all, statement{sql: "reset all", line: 1})
	}
	begun := 0 // the line of the last statement that was sent outside a transaction
	for _, st := range all {
		if conn.TxStatus() == 'I' {
			begun = st.line
		}
		if err := st.run(ctx, conn); err != nil && !(s.dump && conn.TxStatus() == 'I' && st.foreign(err)) {
			return &Error{File: s.name, Line: st.lineOf(err), Err: err}
		}
	}
	if conn.TxStatus() != 'I' {
		return &Error{File: s.name, Line: begun, Err: errors.New("the transaction that begins here is never committed")}
	}
	return nil
}

func (st statement) run(ctx context.Context, conn *pgconn.PgConn) error {
	if st.dataLine > 0 {
		_, err := conn.CopyFrom(ctx, strings.NewReader(st.data), st.sql)
		return err
	}
	return conn.Exec(ctx, st.sql).Close()
}

var aboutItsServer = regexp.MustCompile(`^(SET \w+ =|GRANT |REVOKE |ALTER DEFAULT PRIVILEGES |ALTER .* OWNER TO )`)

// foreign reports whether a statement of pg_dump has failed for a role or a setting that only the
// dumped server has.
func (st statement) foreign(err error) bool {
	var refused *pgconn.PgError
	return errors.As(err, &refused) && refused.Code == "42704" && aboutItsServer.MatchString(st.sql) // undefined_object
}

var lineOfData = regexp.MustCompile(`(?m)^COPY .*?, line (\d+)`)

// lineOf returns the line of the file that an error of the statement points to.
func (st statement) lineOf(err error) int {
	var refused *pgconn.PgError
	if !errors.As(err, &refused) {
		return st.line
	}
	if where := lineOfData.FindStringSubmatch(refused.Where); where != nil && st.dataLine > 0 {
		n, _ := strconv.Atoi(where[1])
		return st.dataLine + n - 1
	}
	// The position counts characters, from 1. At the end of the input it is behind the last one.
	characters := []rune(strings.TrimSpace(st.sql))
	return st.line + breaks(string(characters[:min(max(int(refused.Position)-1, 0), len(characters))]))
}
