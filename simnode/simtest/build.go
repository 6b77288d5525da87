package simtest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/internal/simsupport/migration"
	"github.com/anywriter/anywriter/internal/simsupport/missingfeature"
	"github.com/anywriter/anywriter/internal/simsupport/serverversion"
	"github.com/anywriter/anywriter/internal/simsupport/sqlfile"
	"github.com/anywriter/anywriter/simnode"
)

// target is what a schema is built for. The zero value is the simulated storage in real time.
type target struct {
	// server is nil for the simulated storage.
	server *server
	// virtualTime is set inside testing/synctest.
	virtualTime bool
	dsql        bool
	version     int    // simnode.Config.ServerVersion
	database    string // simnode.Config.Database
}

// migrate runs a migration on a template of the target's server, or for an image.
func (where target) migrate(ctx context.Context, migrate migrateFunc) (result built, err error) {
	if where.server == nil {
		return buildImage(ctx, where, migrate)
	}
	result.template, err = where.server.buildTemplate(ctx, migrate)
	return result, err
}

// built is a schema that is ready to be copied. The zero value is an empty database.
type built struct {
	// image is set for the simulated storage, and template, the name of a database, for a server.
	image    *simnode.Image
	template string
	// clockEnd is later than every time that the build has read. It is zero outside of virtual time.
	clockEnd time.Time
	// readClock is set if a result of the build's SQL has depended on the time.
	readClock bool
	// missing has the features that the simulator lacks, and whose errors a handler has caught during the build.
	missing []string
	// warnings has what the build has found beyond Schema.summary. It names the missing features.
	warnings []string
}

// build returns the schema for a target, or ends the test. s may be nil.
func (s *Schema) build(t testing.TB, where target) built {
	t.Helper()
	if s == nil || s.get == nil {
		return built{}
	}
	if where.server == nil && !where.dsql { // so that naming the default costs no second build
		where.version = cmp.Or(where.version, serverversion.Default)
	}
	var result built
	b, err := s.get()
	if err == nil {
		result, err = b.builds.get(where, func() (built, error) { return b.build(where) })
	}
	if err != nil {
		t.Fatalf("simtest: the schema can't be built: %v", err)
	}
	return result
}

// awaitClock lets virtual time pass until the rows that the build has stamped with now() lie in the past.
func (b built) awaitClock(t testing.TB) {
	if wait := time.Until(b.clockEnd); wait > 0 {
		select {
		case <-time.After(wait):
		case <-t.Context().Done():
		}
	}
}

// migrateFunc loads a schema into the empty database with a URL.
type migrateFunc = func(ctx context.Context, dsn string) error

// builder builds a schema once for each target.
type builder struct {
	// Either migrate or plan is set.
	migrate migrateFunc
	plan    *migration.Plan
	// cache may keep the images of plan. It is nil for migrate, whose inputs are unknown.
	cache  *imageCache
	builds onceMap[target, built]
}

// build builds the schema for a target.
func (b *builder) build(where target) (built, error) {
	if b.plan == nil && b.migrate == nil {
		return built{}, errors.New("the function of Migrate is nil")
	}
	return buildOutside(where, func(ctx context.Context) (built, error) {
		if b.plan == nil {
			return b.runFunction(ctx, where)
		}
		return b.cache.get(b.plan, where, func() (built, error) { return b.runPlan(ctx, where) })
	})
}

func (b *builder) runFunction(ctx context.Context, where target) (built, error) {
	result, err := where.migrate(ctx, b.migrate)
	for _, feature := range result.missing {
		result.warnings = append(result.warnings, missingfeature.Warning(feature))
	}
	return result, err
}

func (b *builder) runPlan(ctx context.Context, where target) (built, error) {
	plan := b.plan.Clone() // builds for other targets may run meanwhile
	result, err := where.migrate(ctx, func(ctx context.Context, dsn string) error { return sqlfile.Run(ctx, dsn, plan) })
	result.warnings = plan.Warnings[len(b.plan.Warnings):]
	return result, err
}

// onceMap computes one result for each key. The zero value is ready, and is safe for concurrent use.
type onceMap[K comparable, V any] struct{ results sync.Map }

func (m *onceMap[K, V]) get(key K, compute func() (V, error)) (V, error) {
	once, _ := m.results.LoadOrStore(key, sync.OnceValues(compute))
	return once.(func() (V, error))()
}

// sharedBuilds bounds the images that only recent keeps alive, for a suite with a new schema in each test.
const sharedBuilds = 32

// recent belongs to the process, because tests have nothing else in common.
var recent buildCache

// buildCache has the builders of the schemas that were last asked for.
type buildCache struct {
	mu   sync.Mutex
	list []keyedBuilder // the latest last
}

type keyedBuilder struct {
	key     any
	builder *builder
}

// share returns Schema.get for a schema. b is used only if the key is new.
func (c *buildCache) share(key any, b *builder) func() (*builder, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry := keyedBuilder{key, b}
	if i := slices.IndexFunc(c.list, func(other keyedBuilder) bool { return other.key == key }); i >= 0 {
		entry = c.list[i]
		c.list = slices.Delete(c.list, i, i+1)
	} else if len(c.list) == sharedBuilds {
		c.list = slices.Delete(c.list, 0, 1)
	}
	c.list = append(c.list, entry)
	return func() (*builder, error) { return entry.builder, nil }
}

// buildOutside builds a schema for a caller that may be in a bubble. The wait is for a mutex, so virtual
// time stands still meanwhile, and the bubble reports no deadlock.
func buildOutside(where target, build func(context.Context) (built, error)) (result built, err error) {
	var running sync.Mutex
	running.Lock()
	goOutside(func() {
		defer running.Unlock()
		defer func() {
			if p := recover(); p != nil {
				err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
			}
		}()
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		err = errors.New("its function has ended the goroutine, as t.Fatal does: return an error instead")
		result, err = build(ctx)
	})
	running.Lock()
	defer running.Unlock()
	if err != nil && where.server != nil {
		err = redactedError{err, where.server.credentials}
	}
	return result, err
}

// buildImage runs migrate on a cluster of its own.
func buildImage(ctx context.Context, where target, migrate migrateFunc) (result built, err error) {
	cfg := simnode.Config{Nodes: 1, DSQL: where.dsql, ServerVersion: where.version, Database: where.database}
	if where.virtualTime {
		// Seeded rows must have the date that the test will see. This clock advances by a microsecond
		// at each reading, so the rows keep their order and don't depend on the machine's speed.
		var readings atomic.Int64
		cfg.Now = func() time.Time { return bubbleEpoch.Add(time.Duration(readings.Add(1)) * time.Microsecond) }
		defer func() { result.clockEnd = cfg.Now() }()
	}
	sim, err := simnode.Start(ctx, cfg)
	if err != nil {
		return built{}, err
	}
	defer sim.Close()
	missing := new(missingfeature.Log)
	friend.Of(sim).LogMissingFeatures(sim, missing)
	if err := migrate(ctx, sim.DSN()); err != nil {
		return built{}, err
	}
	result.missing = missing.Features()
	result.readClock = friend.Of(sim).HasReadClock(sim)
	result.image, err = sim.Image(ctx)
	return result, err
}
