package verify

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/sqltest/workload"
)

var (
	// errAbsent means that a node has responded, and doesn't have a table or a row.
	errAbsent = errors.New("it hasn't appeared there")
	// errStale means that a read with a row's token has missed the row, which isn't known to be lost.
	errStale = errors.New("a read has missed it")
)

// markers is a table whose rows show whether the nodes act as one database. Its methods add to the
// facts of a run, and must be called one at a time.
type markers struct {
	db      *sql.DB
	table   string
	timeout time.Duration
	facts   *facts
	lastID  int
	// mayLag is set once nodes may have failed. A failing node can miss a token's writes for some seconds.
	mayLag bool
}

func markersIn(schema string) workload.Table {
	return workload.Table{Name: schema + ".markers", Columns: "id int primary key, updates int not null default 0"}
}

func (m *markers) countQuery() string { return "select count(*) from " + m.table + " where id = $1" }

// await waits until a node has the row with an ID, or only the table if the ID is 0. promised
// reports whether the driver has accepted the token. If it has, the first read must find the row,
// unless mayLag is set.
func (m *markers) await(ctx context.Context, node string, id int, token *driver.Token) (promised bool, err error) {
	ctx, cancel := context.WithTimeout(driver.WithNode(ctx, node), m.timeout)
	defer cancel()
	for absent, missed := false, false; ; {
		var rows int
		err := m.db.QueryRowContext(driver.WithCausality(ctx, token), m.countQuery(), id).Scan(&rows)
		switch {
		case errors.Is(err, driver.ErrNoCausality):
			token = nil
		case err == nil && rows > 0 && missed:
			return true, errStale
		case err == nil && (rows > 0 || id == 0):
			return token != nil, nil
		case absent && ctx.Err() != nil:
			return token != nil, errAbsent
		case err == nil, isUndefined(err): // some engines spread schema changes in the background
			absent = true
			missed = missed || err == nil && token != nil && !m.mayLag
			pause(ctx)
		case missed:
			return true, errStale // the missed read stands, whatever has become of the row
		default:
			return token != nil, err
		}
	}
}

// readEverywhere reads a write of one node on all nodes at once. The ID is as for await. A node that
// lacks the write breaks a promise only if the nodes should be one database. On a mesh there is no verdict.
func (m *markers) readEverywhere(ctx context.Context, writer string, nodes []string, id int, token *driver.Token) error {
	promised, errs := make([]bool, len(nodes)), make([]error, len(nodes))
	var all sync.WaitGroup
	for i, node := range nodes {
		all.Go(func() { promised[i], errs[i] = m.await(ctx, node, id, token) }) // ends with the timeout
	}
	all.Wait()
	what := "a row"
	if id == 0 {
		what = "the table " + m.table
	}
	for i, node := range nodes {
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(errs[i], errStale) && node == writer:
			m.facts.addStaleRead(node, what)
			errs[i] = errBroken
		case errors.Is(errs[i], errStale):
			m.facts.violate(visible, "stale read: %s has missed %s that %s had committed", node, what, writer)
			errs[i] = errBroken
		case errors.Is(errs[i], errAbsent) && promised[i]:
			promise := visible
			if node == writer {
				promise = notLost
			}
			m.facts.violate(promise, "%s doesn't have %s that %s has committed", node, what, writer)
			errs[i] = errBroken
		case errs[i] != nil:
			errs[i] = fmt.Errorf("reading %s of %s on %s: %w", what, writer, node, errs[i])
		case promised[i]:
			m.facts.causal = true
			fallthrough
		default:
			m.facts.reached[node] = true
			m.facts.reads += min(max(id, 0), 1)
		}
	}
	if slices.Contains(errs, errBroken) {
		return errBroken
	}
	return errors.Join(errs...)
}

// exchange inserts a new row on each writer, and reads it on all nodes. After a success the nodes
// also have the writers' earlier commits.
func (m *markers) exchange(ctx context.Context, writers, nodes []string) error {
	for _, writer := range writers {
		token := new(driver.Token)
		id, err := m.insert(ctx, writer, token)
		if err != nil {
			return err
		}
		if err := m.readEverywhere(ctx, writer, nodes, id, token); err != nil {
			return err
		}
	}
	return nil
}

// insert inserts a row with a new ID on a node. token may be nil.
func (m *markers) insert(ctx context.Context, node string, token *driver.Token) (id int, err error) {
	m.lastID++
	if err := m.exec(ctx, node, token, m.insertStatement(), m.lastID); err != nil {
		return 0, fmt.Errorf("writing on %s: %w", node, err)
	}
	return m.lastID, nil
}

func (m *markers) insertStatement() string { return "insert into " + m.table + " (id) values ($1)" }

// exec runs a write on a node, with the token if the engine supports tokens.
func (m *markers) exec(ctx context.Context, node string, token *driver.Token, query string, args ...any) error {
	ctx, cancel := context.WithTimeout(driver.WithNode(ctx, node), 2*m.timeout)
	defer cancel()
	_, err := m.db.ExecContext(driver.WithCausality(ctx, token), query, args...)
	if errors.Is(err, driver.ErrNoCausality) { // nothing was sent
		_, err = m.db.ExecContext(ctx, query, args...)
	}
	return err
}

// contestTimeout is the overlap.timeout for a contested key. It leaves time for the rival's login.
const contestTimeout = 250 * time.Millisecond

// insertTwice inserts one new key on two nodes, in transactions that overlap. Neither commits before
// both have inserted, so even the fastest asynchronous replication comes too late.
func (m *markers) insertTwice(ctx context.Context, nodes [2]string) error {
	ctx, cancel := context.WithTimeout(ctx, 2*m.timeout)
	defer cancel()
	m.lastID++
	errs := overlap{db: m.db, inTx: workload.PlainTx, timeout: contestTimeout}.run(ctx, [2]rival{
		{node: nodes[0], statement: m.insertStatement()},
		{node: nodes[1], statement: m.insertStatement()},
	}, m.lastID)
	if errs[0] == nil && errs[1] == nil {
		m.facts.violate(uniqueKey, "%s and %s have both committed the same primary key", nodes[0], nodes[1])
		return errBroken
	}
	for i, err := range errs {
		if err != nil && !hasCode(err, "23505") && !isConflict(err) {
			return fmt.Errorf("inserting a contested key on %s: %w", nodes[i], err)
		}
	}
	m.facts.contestedKeys++
	return nil
}

// isUndefined reports whether a server lacks a table or its schema.
func isUndefined(err error) bool { return hasCode(err, "42P01", "3F000") }

// hasCode reports whether err is a server's error with one of the SQLSTATEs.
func hasCode(err error, codes ...string) bool {
	server := serverError(err)
	return server != nil && slices.Contains(codes, server.Code)
}
