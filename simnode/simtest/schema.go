package simtest

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/anywriter/anywriter/internal/simsupport/migration"
	"github.com/anywriter/anywriter/internal/simsupport/migrationwatch"
	"github.com/anywriter/anywriter/internal/simsupport/sqlfile"
)

// Schema is what a test's database begins with: tables, rows, roles and all else that its files or its
// function have made. The first test that needs it builds it, in real time. If that fails, so does
// every test that needs it. Nil is an empty database. A Schema is safe for concurrent use.
type Schema struct {
	// get returns the schema's builder. Equal schemas share their builds.
	get func() (*builder, error)
	// summary says how the files were read. get sets it; it stays empty for Migrate.
	summary string
	// hasWarnings is set together with summary, if that has a warning.
	hasWarnings bool
	// loaded is what the files create. get sets it; it stays nil for Migrate.
	loaded *migrationwatch.Schema
}

// Files returns the schema that SQL files make, such as migrations or the output of pg_dump. A pattern
// is a file, a glob or a folder; none stands for the root of fsys. Files recognises a folder's migration
// tool and follows its rules; docs/guides/migration-tools.md lists the tools. Other files run in the natural
// order of their names. A mistake is reported with file, line and SQLSTATE. A test that fails logs the
// tool and the files that were skipped. Every test logs a warning, such as that the tool would refuse a file.
//
// Files doesn't fill the tool's table of versions. Use [Migrate] for code that migrates when it starts;
// a test logs that advice if a client applies the migrations again.
//
// Schemas with equal files share one build, so each test may call Files itself. Other test binaries and later
// runs find the result in the user's cache folder. The environment variable ANYWRITER_SCHEMA_CACHE names
// another folder, and the value off keeps nothing.
func Files(fsys fs.FS, patterns ...string) *Schema { return Migrations("", fsys, patterns...) }

// Migrations is like Files, but names the migration tool. Use it where the layout doesn't show the tool,
// as with sqlx, whose migrations look like plain scripts:
//
//	simtest.Migrations("sqlx", os.DirFS("migrations"))
//
// The tools are atlas, dbmate, diesel, drizzle, flyway, golang-migrate, goose, mybatis, node-pg-migrate,
// play, postgrator, prisma, sqitch, sql-migrate, sqlx, supabase and tern. The name "plain" runs a folder's
// SQL files in natural order, whatever its layout.
func Migrations(tool string, fsys fs.FS, patterns ...string) *Schema {
	patterns = slices.Clone(patterns)
	s := new(Schema)
	s.get = sync.OnceValues(func() (*builder, error) {
		plan, err := migration.Read(fsys, tool, patterns...)
		if err != nil {
			return nil, err
		}
		s.summary, s.loaded = plan.Summary(), sqlfile.SchemaOf(plan)
		s.hasWarnings = len(plan.Warnings) > 0
		info, _ := debug.ReadBuildInfo()
		cache, err := openImageCache(info)
		if err != nil {
			return nil, err
		}
		return recent.share(digest(plan), &builder{plan: plan, cache: cache})()
	})
	return s
}

// digest tells plans apart by all their fields. A file system can't stand for them: it may be made anew in
// each test, or change.
func digest(plan *migration.Plan) [sha256.Size]byte {
	h := sha256.New()
	fmt.Fprintf(h, "%#v", *plan)
	return [sha256.Size]byte(h.Sum(nil))
}

// logSummary logs how the schema was built, if the test has failed or there is a warning. s may be nil.
func (s *Schema) logSummary(t testing.TB, b built, failed bool) {
	t.Helper()
	if s == nil {
		return
	}
	parts := b.warnings
	if s.summary != "" {
		parts = slices.Concat([]string{s.summary}, parts)
	}
	hasWarnings := s.hasWarnings || len(b.warnings) > 0
	if len(parts) > 0 && (failed || hasWarnings) {
		t.Log("simtest: schema: " + strings.Join(parts, "; "))
	}
}

// watch returns the Watch for one test, or nil if the schema has no files. The caller has built the
// schema. s may be nil.
func (s *Schema) watch() *migrationwatch.Watch {
	if s == nil || s.loaded == nil {
		return nil
	}
	w := new(migrationwatch.Watch)
	w.Begin(s.loaded)
	return w
}

// logFinding logs that a client has applied the migrations again, if one has. w may be nil.
func logFinding(t testing.TB, w *migrationwatch.Watch) {
	t.Helper()
	if w != nil && w.Finding() != nil {
		t.Log("simtest: " + w.Finding().Cause + " Run the tool itself with simtest.Migrate instead of loading its files, or pass a nil schema.")
	}
}

// Migrate returns the schema that a function makes, for example with goose, golang-migrate or GORM. dsn
// is the URL of an empty database with one host, and serves only until the function returns.
//
// Schemas of the same function share one build. A closure that captures variables is a new function
// each time that it is made: keep its Schema in a variable of the package.
func Migrate(migrate func(ctx context.Context, dsn string) error) *Schema {
	// Functions can't be compared, but their Values can: they are equal for one and the same closure.
	return &Schema{get: recent.share(reflect.ValueOf(migrate), &builder{migrate: migrate})}
}
