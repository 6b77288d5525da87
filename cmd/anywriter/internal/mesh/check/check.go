package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh/schema"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh/sequence"
	"github.com/anywriter/anywriter/internal/plural"
)

// Config describes a comparison.
type Config struct {
	Mesh *mesh.Mesh
	// Writer must be the only server that gets writes. Reserves has the servers that are compared with it.
	Writer   *mesh.Server
	Reserves []*mesh.Server
	// Timeout limits the wait for a reserve, and the attempts to lock one table. It doesn't limit a table's scan.
	Timeout time.Duration
	// LockTimeout is how long one attempt waits for a table's lock, and then for the reserves.
	LockTimeout time.Duration
	Progress    mesh.Progress
}

// comparison is one run.
type comparison struct {
	Config
	report Report
	// term is the writer's term when the run began.
	term      uint64
	schemas   map[*mesh.Server]schema.Schema
	sequences map[*mesh.Server]sequence.Set
	// excluded says why a reserve's rows can't be compared, in one table or, with the table "", in any.
	excluded map[exclusion]string
}

type exclusion struct {
	reserve *mesh.Server
	table   string
}

// Run compares the reserves with the writer. An error means that there is no verdict.
func Run(ctx context.Context, config Config) (Report, error) {
	c := &comparison{
		Config: config, term: config.Mesh.Term(), schemas: map[*mesh.Server]schema.Schema{}, sequences: map[*mesh.Server]sequence.Set{}, excluded: map[exclusion]string{},
		report: Report{Version: Version, Writer: config.Writer.Name, Differences: []Difference{}, Tables: []Table{}, LocalTables: []string{}},
	}
	for _, step := range []func(context.Context) error{c.readCatalogs, c.compareSequences, c.compareLinks, c.compareTables} {
		if err := step(ctx); err != nil {
			return Report{}, err
		}
	}
	c.report.Equal = len(c.report.Differences) == 0 && !slices.ContainsFunc(c.report.Tables, func(t Table) bool { return t.Result != Equal })
	return c.report, nil
}

func (c *comparison) servers() []*mesh.Server { return append([]*mesh.Server{c.Writer}, c.Reserves...) }

// replicated returns the writer's tables that any server publishes to another.
func (c *comparison) replicated() []string {
	own := c.schemas[c.Writer].Tables()
	return slices.DeleteFunc(c.Mesh.Replicated(), func(name string) bool { _, has := slices.BinarySearch(own, name); return !has })
}

func (c *comparison) addDifference(kind, table, what string, servers ...*mesh.Server) *Difference {
	d := Difference{Kind: kind, Table: table, What: what}
	for _, s := range servers {
		d.Servers = append(d.Servers, s.Name)
	}
	c.report.Differences = append(c.report.Differences, d)
	return &c.report.Differences[len(c.report.Differences)-1]
}

// readCatalogs reads each server's schema and sequences, checks the role's privileges, and compares the schemas.
func (c *comparison) readCatalogs(ctx context.Context) (err error) {
	var grants mesh.Grants
	for _, s := range c.servers() {
		c.report.Servers = append(c.report.Servers, s.Name)
		if c.schemas[s], err = mesh.Value[schema.Schema](ctx, s, schema.SQL); err != nil {
			return err
		}
		if c.sequences[s], err = sequence.ReadDefinitions(ctx, s.Query); err != nil {
			return err
		}
		tables, locks := c.replicated(), mesh.Privilege("")
		if s == c.Writer {
			tables, locks = append(tables, c.sequences[s].Tables()...), mesh.OnRelations("UPDATE, DELETE, TRUNCATE", tables)
		}
		if err := grants.Need(ctx, s, mesh.OnRelations("SELECT", append(c.sequences[s].Names(), tables...)), mesh.SeesAllRows(tables), locks); err != nil {
			return err
		}
	}
	for _, r := range c.Reserves {
		for _, d := range schema.Compare(c.schemas[c.Writer], c.schemas[r]) {
			o := d.Object()
			c.addDifference(string(o.Kind), o.Of, r.Name+" "+d.Describe(c.Writer.Name), r, c.Writer)
			if d.ChangesRows() || o.Kind == schema.Table && d.IsMissing() {
				c.excluded[exclusion{r, o.Of}] = "its columns differ on " + r.Name
			}
		}
	}
	return grants.Err()
}

// compareSequences compares the sequences' definitions, and checks that the writer's sequences won't give out used IDs. It
// ignores a reserve's values, which a handover advances.
func (c *comparison) compareSequences(ctx context.Context) error {
	for _, s := range c.servers() {
		if err := c.sequences[s].ReadStates(ctx, s.Query); err != nil {
			return err
		}
	}
	own := c.sequences[c.Writer]
	for _, name := range own.Names() {
		taken, err := own[name].FirstTaken(ctx, c.Writer.Query)
		if err != nil {
			return err
		}
		if taken != nil {
			c.addDifference("sequence", name, fmt.Sprintf("%s is the writer, but its sequence %s will give out %d, which a row has already", c.Writer, name, *taken), c.Writer)
		}
	}
	for _, r := range c.Reserves {
		names := slices.Compact(slices.Sorted(slices.Values(append(own.Names(), c.sequences[r].Names()...))))
		for _, name := range names {
			if what := describeSequence(own[name], c.sequences[r][name], c.Writer.Name); what != "" {
				c.addDifference("sequence", name, r.Name+" "+what, r, c.Writer)
			}
		}
	}
	return nil
}

// describeSequence returns how a reserve's sequence differs from the writer's, or "". Either may be zero.
func describeSequence(want, got sequence.Sequence, writer string) string {
	switch {
	case got.Name == "":
		return fmt.Sprintf("lacks the sequence %s, which %s has", want.Name, writer)
	case want.Name == "":
		return fmt.Sprintf("has the sequence %s, which %s lacks", got.Name, writer)
	case got.Definition() != want.Definition() && !sequence.AreSeparate(want, got):
		return fmt.Sprintf("defines the sequence %s as %s, and %s as %s", got.Name, got.Definition(), writer, want.Definition())
	default:
		return ""
	}
}

// compareLinks checks that each server gets all replicated tables from each member. It also waits until the subscriptions
// have caught up, because a former writer's commits may still be on their way.
func (c *comparison) compareLinks(ctx context.Context) error {
	tables := c.replicated()
	if len(tables) == 0 && len(c.schemas[c.Writer].Tables()) > 0 {
		c.addDifference("subscription", "", c.Writer.Name+" publishes none of its tables", c.Writer)
	}
	for _, r := range c.Reserves {
		stranded, err := c.Mesh.Stranded(ctx, c.Writer, r, c.schemas[c.Writer].Tables())
		if err != nil {
			return err
		}
		for _, table := range stranded {
			c.addDifference("subscription", table, mesh.DescribeStranded(table, c.Writer, r), r, c.Writer)
		}
	}
	for _, provider := range c.Mesh.Servers {
		if provider != c.Writer && !c.Mesh.IsMember(provider) {
			continue
		}
		for _, reader := range c.servers() {
			if err := c.compareLink(ctx, reader, provider, tables); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *comparison) compareLink(ctx context.Context, reader, provider *mesh.Server, tables []string) error {
	if reader == provider {
		return nil
	}
	why := reader.WhyNotFollowing(provider)
	if why == "" {
		for _, table := range reader.Unsubscribed(provider, tables) {
			c.addDifference("subscription", table, fmt.Sprintf("%s gets no changes of %s from %s", reader, table, provider), reader, provider)
		}
		_, err := provider.CatchUp(ctx, []*mesh.Server{reader}, c.Timeout, c.Progress)
		timeout, timedOut := errors.AsType[*mesh.TimeoutError](err)
		if !timedOut {
			return err
		}
		why = "the command " + timeout.Error()
	}
	c.addDifference("subscription", "", why, reader, provider)
	if provider == c.Writer {
		c.excluded[exclusion{reader, ""}] = reader.Name + " doesn't follow the writer"
	}
	return nil
}

// partitionedSQL returns the tables that have no rows of their own.
const partitionedSQL = "select array(select oid::regclass::text from pg_class where relkind = 'p')"

func (c *comparison) compareTables(ctx context.Context) error {
	tables := c.replicated()
	partitioned, err := mesh.Value[[]string](ctx, c.Writer, partitionedSQL)
	if err != nil {
		return err
	}
	for _, name := range c.schemas[c.Writer].Tables() {
		if _, isReplicated := slices.BinarySearch(tables, name); !isReplicated && !slices.Contains(partitioned, name) {
			c.report.LocalTables = append(c.report.LocalTables, name)
		}
	}
	snapshots := snapshotter{writer: c.Writer, timeout: c.Timeout, lockTimeout: c.LockTimeout, progress: c.Progress}
	defer snapshots.close()
	for i, name := range tables {
		table, err := c.compareTable(ctx, &snapshots, name)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		c.report.Tables = append(c.report.Tables, table)
		detail := cmp.Or(table.Reason, plural.Count(int(table.Rows), "row"))
		c.Progress("[%d/%d] %s: %s; %s", i+1, len(tables), name, table.Result, detail)
	}
	c.report.LongestLockMillis = snapshots.longestLock.Milliseconds()
	return nil
}

func (c *comparison) compareTable(ctx context.Context, snapshots *snapshotter, name string) (Table, error) {
	table := Table{Name: name, Result: Equal}
	var reserves []*mesh.Server
	for _, r := range c.Reserves {
		if why := cmp.Or(c.excluded[exclusion{r, ""}], c.excluded[exclusion{r, name}]); why != "" {
			table.Result, table.Reason = NotCompared, why
		} else {
			reserves = append(reserves, r)
		}
	}
	if len(reserves) == 0 {
		return table, nil
	}
	var mismatches []mismatch
	err := snapshots.with(ctx, name, reserves, func() (err error) {
		table.Rows, mismatches, err = compareRows(ctx, name, c.Writer, reserves)
		return err
	})
	if timeout, timedOut := errors.AsType[*mesh.TimeoutError](err); timedOut {
		return Table{Name: name, Result: NotCompared, Reason: "the command " + timeout.Error()}, nil
	}
	if err != nil || len(mismatches) == 0 {
		return table, err
	}
	table.Result = Different
	for _, m := range mismatches {
		what := fmt.Sprintf("%s has other rows in %s than %s (%d and %d)%s", m.reserve, name, c.Writer, m.rows, table.Rows, m.keys.describe())
		c.addDifference("rows", name, what, m.reserve, c.Writer).Keys = m.keys
	}
	return table, c.checkWriterHasStayed(ctx)
}

// checkWriterHasStayed fails if the writes have moved to a server whose tables the comparison doesn't lock.
func (c *comparison) checkWriterHasStayed(ctx context.Context) error {
	if err := c.Mesh.Refresh(ctx); err != nil {
		return err
	}
	if c.Mesh.Term() != c.term {
		return errors.New("the writes have moved during the comparison; run the command again")
	}
	return nil
}

// describe returns a clause that follows a sentence about a reserve, or "" for a table without a key.
func (k Keys) describe() string {
	var text strings.Builder
	add := func(label string, keys []string) {
		if len(keys) > 0 {
			fmt.Fprintf(&text, "; %s there: %s", label, strings.Join(keys, ", "))
		}
	}
	add("missing", k.Missing)
	add("extra", k.Extra)
	add("changed", k.Changed)
	return strings.Replace(text.String(), "; ", "; for example, ", 1)
}
