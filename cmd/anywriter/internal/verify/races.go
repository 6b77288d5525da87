package verify

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/sqltest/workload"
)

// Each race runs 12 times. If a balancer draws among two nodes at random, all 12 pairs of
// transactions meet on one node in one run of 4,096. The timeout is short because a healthy server
// blocks the second statement each time, and because one pair that doesn't overlap does no harm.
const (
	raceRounds  = 12
	raceTimeout = 25 * time.Millisecond
)

// races checks what a program sees if two of its transactions overlap. No node is named and no
// connection is cut, so the transactions run where the user's keys send them.
type races struct {
	db      *sql.DB
	markers *markers
	// children is a table with a foreign key on the markers.
	children string
}

// createChildren creates the table for the races of the foreign key, unless the server refuses such keys.
func (v *verifier) createChildren(ctx context.Context, writer string) error {
	children := childrenIn(v.facts.schema)
	create := fmt.Sprintf("create table if not exists %s (%s)", children.Name, children.Columns)
	refusal, err := v.prepare(ctx, writer, func(ctx context.Context) error { return v.markers.exec(ctx, writer, nil, create) })
	if refusal != nil {
		v.facts.skip(foreignKey, "the foreign key", refusal)
	}
	if err != nil {
		return fmt.Errorf("creating a table with a foreign key: %w", err)
	}
	return nil
}

func childrenIn(schema string) workload.Table {
	return workload.Table{Name: schema + ".children", Columns: "parent int primary key references " + markersIn(schema).Name + " (id)"}
}

// checkRaces runs the races on a pool of their own. The plain transactions come last, because they
// make the pool send its other writes to one node too.
func (v *verifier) checkRaces(ctx context.Context) error {
	config, _ := withOwnFence(v.Cluster, v.facts.schema)
	r := races{db: sql.OpenDB(driver.NewConnector(config)), markers: &v.markers, children: childrenIn(v.facts.schema).Name}
	defer r.db.Close()
	if err := v.awaitWriters(ctx, r.db); err != nil {
		return err
	}
	if err := v.repeatRace(ctx, foreignKey, r.onNewRow(r.raceForeignKey)); err != nil {
		return err
	}
	return v.repeatRace(ctx, plainTx, r.onNewRow(r.racePlainTx))
}

// repeatRace runs the rounds of a promise's race, unless the server refuses that race.
func (v *verifier) repeatRace(ctx context.Context, promise string, race func(ctx context.Context, writers, nodes []string) error) error {
	for round := 0; round < raceRounds && v.facts.skipped[promise] == ""; round++ {
		err := v.retry(ctx, func(ctx context.Context, writers, nodes []string) error {
			err := race(ctx, writers, nodes)
			if isUnsupported(err) {
				v.facts.skip(promise, "a statement of the race", err)
				return nil
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitWriters connects a new pool to each writer, so that its first transactions have all to choose from.
func (v *verifier) awaitWriters(ctx context.Context, db *sql.DB) error {
	return v.retry(ctx, func(ctx context.Context, writers, _ []string) error {
		for _, writer := range writers {
			err := v.onNode(ctx, writer, func(ctx context.Context) error {
				_, err := db.ExecContext(ctx, "select 1")
				return err
			})
			if err != nil {
				return fmt.Errorf("connecting to %s: %w", writer, err)
			}
		}
		return nil
	})
}

// onNewRow returns a step that inserts a marker, waits until all writers have it, and runs a race for it.
func (r races) onNewRow(race func(ctx context.Context, id int) error) func(ctx context.Context, writers, nodes []string) error {
	return func(ctx context.Context, writers, _ []string) error {
		if err := r.markers.exchange(ctx, writers[:1], writers); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, 2*r.markers.timeout)
		defer cancel()
		return race(ctx, r.markers.lastID)
	}
}

// raceForeignKey inserts a child while its parent is deleted. It uses RunTx, whose work the driver
// spreads over more nodes than that of plain transactions.
func (r races) raceForeignKey(ctx context.Context, parent int) error {
	errs := overlap{db: r.db, inTx: RunTx, timeout: raceTimeout}.run(ctx, [2]rival{
		{statement: "insert into " + r.children + " (parent) values ($1)"},
		{statement: "delete from " + r.markers.table + " where id = $1"},
	}, parent)
	for _, err := range errs {
		if err != nil && !hasCode(err, "23503") && !isConflict(err) {
			return fmt.Errorf("inserting a child while its parent is deleted: %w", err)
		}
	}
	seen := &r.markers.facts.races
	seen.foreignKeys++
	if errs[0] == nil && errs[1] == nil {
		seen.orphans++
	}
	return nil
}

// racePlainTx updates a row in two transactions that aren't retried. They conflict on DSQL, with a named
// balancer, and at a default isolation level above READ COMMITTED.
func (r races) racePlainTx(ctx context.Context, id int) error {
	update := rival{statement: "update " + r.markers.table + " set updates = updates + 1 where id = $1"}
	errs := overlap{db: r.db, inTx: workload.PlainTx, timeout: raceTimeout}.run(ctx, [2]rival{update, update}, id)
	seen := &r.markers.facts.races
	for _, err := range errs {
		switch {
		case isConflict(err):
			seen.conflicts++
		case err != nil:
			return fmt.Errorf("updating a row in a plain transaction: %w", err)
		}
		seen.plainTxs++
	}
	return nil
}
