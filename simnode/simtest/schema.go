package simtest

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"reflect"
	"runtime/debug"
	"slices"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/internal/sqlfile"
	"github.com/anywriter/anywriter/simnode"
)

// Schema is what a test's database begins with: tables, rows, roles and all else that its files or its
// function have made. The first test that needs it builds it, in real time. If that fails, so does
// every test that needs it. Nil is an empty database. A Schema is safe for concurrent use.
type Schema struct {
	// get builds the image, or finds that of an equal schema.
	get func() (*simnode.Image, error)
}

// Files returns the schema that SQL files make, such as migrations or the output of pg_dump. A pattern
// is a file, a glob or a folder; none stands for the root of fsys. Files run in the natural order of
// their names, without the "down" parts of migrations. A mistake is reported with file, line and SQLSTATE.
//
// Schemas with equal files share one build, so each test may call Files itself.
func Files(fsys fs.FS, patterns ...string) *Schema {
	patterns = slices.Clone(patterns)
	load := func(ctx context.Context, dsn string) error {
		conn, err := pgconn.Connect(ctx, dsn)
		if err != nil {
			return err
		}
		return errors.Join(sqlfile.Load(ctx, conn, fsys, patterns...), conn.Close(ctx))
	}
	return &Schema{get: sync.OnceValues(func() (*simnode.Image, error) {
		key, err := digest(fsys, patterns)
		if err != nil {
			return nil, err
		}
		return recent.share(key, load)()
	})}
}

// digest tells files apart by their names and contents. A file system can't stand for them: it may
// be made anew in each test, or change.
func digest(fsys fs.FS, patterns []string) (sum [sha256.Size]byte, err error) {
	names, err := sqlfile.Find(fsys, patterns...)
	if err != nil {
		return sum, err
	}
	h := sha256.New()
	for _, name := range names {
		text, err := fs.ReadFile(fsys, name)
		if err != nil {
			return sum, err
		}
		fmt.Fprintf(h, "%q %d\n", name, len(text))
		h.Write(text)
	}
	return [sha256.Size]byte(h.Sum(nil)), nil
}

// Migrate returns the schema that a function makes, for example with goose, golang-migrate or GORM. dsn
// is the URL of an empty database with one host, and serves only until the function returns.
//
// Schemas of the same function share one build. A closure that captures variables is a new function
// each time that it is made: keep its Schema in a variable of the package.
func Migrate(migrate func(ctx context.Context, dsn string) error) *Schema {
	// Functions can't be compared, but their Values can: they are equal for one and the same closure.
	return &Schema{get: recent.share(reflect.ValueOf(migrate), migrate)}
}

// sharedBuilds bounds the images that only recent keeps alive, for a suite with a new schema in each test.
const sharedBuilds = 32

// recent belongs to the process, because tests have nothing else in common.
var recent builds

// builds are those of the schemas that were last asked for.
type builds struct {
	mu   sync.Mutex
	list []keyedBuild // the latest last
}

type keyedBuild struct {
	key any
	get func() (*simnode.Image, error)
}

// share returns the function that builds a schema once. migrate counts only if the key is new.
func (b *builds) share(key any, migrate func(context.Context, string) error) func() (*simnode.Image, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	entry := keyedBuild{key, sync.OnceValues(func() (*simnode.Image, error) { return buildOutside(migrate) })}
	if i := slices.IndexFunc(b.list, func(other keyedBuild) bool { return other.key == key }); i >= 0 {
		entry = b.list[i]
		b.list = slices.Delete(b.list, i, i+1)
	} else if len(b.list) == sharedBuilds {
		b.list = slices.Delete(b.list, 0, 1)
	}
	b.list = append(b.list, entry)
	return entry.get
}

// image returns what the schema's clusters begin with, or ends the test. s may be nil.
func (s *Schema) image(t testing.TB) *simnode.Image {
	t.Helper()
	if s == nil || s.get == nil {
		return nil
	}
	image, err := s.get()
	if err != nil {
		t.Fatalf("simtest: the schema can't be built: %v", err)
	}
	return image
}

// buildOutside is build for a caller that may be in a bubble. The wait is for a mutex, so virtual time
// stands still meanwhile, and the bubble reports no deadlock.
func buildOutside(migrate func(context.Context, string) error) (image *simnode.Image, err error) {
	var running sync.Mutex
	running.Lock()
	goOutside(func() {
		defer running.Unlock()
		defer func() {
			if p := recover(); p != nil {
				err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
			}
		}()
		err = errors.New("its function has ended the goroutine, as t.Fatal does: return an error instead")
		image, err = build(migrate)
	})
	running.Lock()
	defer running.Unlock()
	return image, err
}

// build runs migrate on a cluster of its own.
func build(migrate func(context.Context, string) error) (*simnode.Image, error) {
	if migrate == nil {
		return nil, errors.New("the function of Migrate is nil")
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	sim, err := simnode.Start(ctx, simnode.Config{Nodes: 1})
	if err != nil {
		return nil, err
	}
	defer sim.Close()
	if err := migrate(ctx, sim.DSN()); err != nil {
		return nil, err
	}
	return sim.Image(ctx)
}
