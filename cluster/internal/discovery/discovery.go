package discovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/internal/dsn"
)

// minBackoff is the pause after a failed request, and while no node takes writes. It
// doubles up to discover_interval. Three requests fit into the default acquire_timeout.
const minBackoff = 100 * time.Millisecond

// Config describes a Discovery. The settings of the seeds choose the source.
type Config struct {
	Seeds    Seeds
	Func     func(context.Context) ([]Node, error) // Func returns the list for discover=func.
	Resolver Resolver                              // Resolver is nil for the system's resolver.
	Warn     func(message string)
}

// Stats is a snapshot of a discovery.
type Stats struct {
	// Answered is when the list of nodes was last received, or zero if it never was.
	Answered time.Time
	// Failures counts the requests for the list that have failed.
	Failures int64
	// Error says why the last request has failed. It is empty after a success.
	Error string
}

// source returns the current list. unconfirmed is set if the debouncer holds back its last answer.
type source func(ctx context.Context, seeds Seeds, unconfirmed bool) (answer, error)

// answer is the result of one request to a source.
type answer struct {
	list       []entry
	seedsMoved bool // seedsMoved is true if all seeds lead to another cluster than the live members'.
}

// Discovery changes the nodes of a topology. It is safe for concurrent use.
type Discovery struct {
	topology   *topology.Topology
	warn       func(string)
	interval   time.Duration
	reconciler *reconciler
	targets    targetCache
	stats      atomic.Pointer[Stats]

	sem       chan struct{} // sem is a lock that guards the fields below.
	source    source
	seeds     Seeds
	debouncer debouncer
	// orderWarned is true once the warning of Seeds.ignoredOrder has been logged.
	orderWarned bool
}

// Start begins to discover nodes. The topology's Close ends it.
func Start(t *topology.Topology, config Config) *Discovery {
	d := &Discovery{
		topology: t, warn: config.Warn, interval: config.Seeds.Settings.DiscoverInterval, reconciler: newReconciler(t, config.Warn),
		sem: make(chan struct{}, 1), debouncer: debouncer{seeds: len(config.Seeds.Servers())},
	}
	d.seeds = d.targets.install(config.Seeds)
	d.stats.Store(&Stats{})
	switch config.Seeds.Settings.Discover {
	case dsn.DiscoverByDNS:
		if config.Resolver == nil {
			config.Resolver = net.DefaultResolver
		}
		d.source = (&dnsSource{resolver: config.Resolver}).list
	case dsn.DiscoverBySQL:
		d.source = (&sqlSource{topology: t, warn: config.Warn}).list
	default:
		d.source = funcSource(config.Func)
	}
	t.Background(d.reconciler.run)
	t.Background(d.run)
	return d
}

// Stats returns a snapshot, or the zero value if d is nil.
func (d *Discovery) Stats() Stats {
	if d == nil {
		return Stats{}
	}
	return *d.stats.Load()
}

// Wait waits for the result of the first request, and returns the error of the latest.
func (d *Discovery) Wait(ctx context.Context) error {
	select {
	case <-d.reconciler.firstListDone:
		return d.topology.DiscoveryError()
	case <-ctx.Done():
		return fmt.Errorf("anywriter: the nodes haven't been discovered yet: %w", ctx.Err())
	case <-d.topology.Context().Done():
		return topology.ErrClosed
	}
}

// run polls the source until ctx ends.
func (d *Discovery) run(ctx context.Context) {
	d.await(ctx, gracePeriod, seedsAnswered)
	random := rand.New(rand.NewPCG(d.topology.Seed(), 0))
	for backoff := minBackoff; ctx.Err() == nil; {
		d.topology.Idle().AwaitUse(ctx) // an idle cluster doesn't poll
		// The jitter keeps programs that started together from polling together.
		interval := d.interval - time.Duration(random.Int64N(int64(d.interval/10)))
		minPause := min(backoff, interval)
		d.sem <- struct{}{}
		confirming := d.debouncer.unconfirmed
		failed := d.refresh(ctx) != nil
		if d.debouncer.unconfirmed && !confirming {
			minPause = min(minBackoff, interval) // waiting writes need the confirmation
		}
		<-d.sem
		d.await(ctx, minPause, func([]topology.Status) bool { return false })
		if failed || d.await(ctx, interval-minPause, func(nodes []topology.Status) bool { return !slices.ContainsFunc(nodes, mayWrite) }) {
			backoff = min(2*backoff, d.interval)
		} else {
			backoff = minBackoff
		}
	}
}

// seedsAnswered reports whether the first request may begin. The first server that answers
// defines the cluster, so it should be a seed. Waiting also avoids querying an unresponsive seed.
func seedsAnswered(nodes []topology.Status) bool {
	return slices.ContainsFunc(nodes, func(n topology.Status) bool { return n.Ready }) ||
		!slices.ContainsFunc(nodes, func(n topology.Status) bool { return n.Pending })
}

// await waits until the nodes meet a condition. It returns false if limit or ctx ends first.
func (d *Discovery) await(ctx context.Context, limit time.Duration, met func([]topology.Status) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		nodes, changed := d.topology.Survey()
		if met(nodes) {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// refresh fetches the list once and applies it. It returns the error of the source.
func (d *Discovery) refresh(ctx context.Context) error {
	a, err := d.fetch(ctx, d.seeds)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err == nil {
		d.debouncer = d.debouncer.observe(addrs(a.list))
	}
	d.record(a, err)
	if warning := d.seeds.ignoredOrder(a.list); warning != "" && !d.debouncer.unconfirmed && !d.orderWarned {
		d.orderWarned = true
		d.warn(warning)
	}
	switch {
	case len(a.list) > 0 && d.debouncer.unconfirmed:
		d.warn("discovery: the list has lost most nodes at once; nothing changes unless the next one confirms it")
		d.reconciler.set(nil)
	case len(a.list) == 0 && err == nil && !d.debouncer.unconfirmed:
		d.reconciler.set(d.seeds.list())
	default:
		d.reconciler.set(a.list)
	}
	if moved := d.successors(ctx, a); moved != nil {
		d.warn("discovery: no node takes writes, and the list now leads to another cluster, which replaces the nodes")
		d.debouncer = debouncer{seeds: d.debouncer.seeds, nodes: addrs(moved)}
		d.reconciler.restart(moved)
	}
	d.targets.refresh(ctx, a.list, d.seeds.Settings.DialTimeout)
	return err
}

var errEmpty = errors.New("the list of nodes is empty")

func (d *Discovery) fetch(ctx context.Context, seeds Seeds) (answer, error) {
	a, err := d.source(ctx, seeds, d.debouncer.unconfirmed)
	if err != nil {
		return answer{}, err
	}
	a.list, err = normalize(a.list)
	return a, err
}

// record publishes the result of a request. It logs only the first of consecutive failures.
func (d *Discovery) record(a answer, err error) {
	s := d.Stats()
	if len(a.list) > 0 {
		s.Answered, s.Error = time.Now(), ""
	} else {
		err = fmt.Errorf("discovery has failed: %w", pgerr.Short(cmp.Or(err, errEmpty)))
		if s.Error == "" {
			d.warn(err.Error())
		}
		s.Failures, s.Error = s.Failures+1, err.Error()
	}
	d.topology.SetDiscoveryError(err)
	d.stats.Store(&s)
}

// SetSeeds replaces the seeds. It connects to the working nodes with the new seeds' settings
// before it drops the old connections. If it returns an error, nothing has changed.
func (d *Discovery) SetSeeds(ctx context.Context, seeds Seeds, warnings []string) error {
	select {
	case d.sem <- struct{}{}:
		defer func() { <-d.sem }()
	case <-ctx.Done():
		return fmt.Errorf("anywriter: SetNodes: discovery is under way: %w", ctx.Err())
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(d.topology.Context(), cancel)()
	seeds = d.targets.install(seeds)
	a, err := d.fetch(ctx, seeds)
	list := a.list
	next := d.debouncer.observe(addrs(list))
	if !slices.EqualFunc(seeds.Nodes, d.seeds.Nodes, func(a, b dsn.Node) bool { return a.Name == b.Name }) {
		next = debouncer{seeds: len(seeds.Servers()), nodes: addrs(list)} // other seeds may well give other nodes
	} else if err != nil || next.unconfirmed {
		next, list = d.debouncer, d.reconciler.listWithSeeds(seeds)
	}
	if len(list) == 0 {
		list = seeds.list()
	}
	switch {
	case d.topology.Context().Err() != nil:
		return topology.ErrClosed
	case len(list) == 0:
		return fmt.Errorf("anywriter: SetNodes: nothing has changed: %w", cmp.Or(err, errEmpty))
	}
	if err := d.reconciler.replace(ctx, list, seeds, warnings); err != nil {
		return err
	}
	d.seeds, d.debouncer = seeds, next
	return nil
}

// funcSource adapts the application's function to a source.
func funcSource(f func(context.Context) ([]Node, error)) source {
	return func(ctx context.Context, seeds Seeds, _ bool) (answer, error) {
		lists, errs := callAll(ctx, 1, seeds.Settings.DialTimeout, func(ctx context.Context, _ int) ([]Node, error) { return f(ctx) })
		if errs[0] != nil {
			return answer{}, fmt.Errorf("Config.Discover: %w", errs[0])
		}
		list, err := seeds.newEntries(lists[0])
		return answer{list: list}, err
	}
}

// callAll makes n concurrent calls with a common timeout. They run code of the application,
// so a panic or runtime.Goexit becomes an error.
func callAll[T any](ctx context.Context, n int, limit time.Duration, call func(context.Context, int) (T, error)) ([]T, []error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	answers, errs := make([]T, n), make([]error, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { // ends with ctx at the latest
			defer func() {
				if v := recover(); v != nil {
					errs[i] = fmt.Errorf("panic: %v", v)
				}
			}()
			errs[i] = errGoexit
			answers[i], errs[i] = call(ctx, i)
		})
	}
	all.Wait()
	return answers, errs
}

var errGoexit = errors.New("the call has ended its goroutine (runtime.Goexit)")
