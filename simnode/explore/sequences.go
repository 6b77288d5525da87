package explore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// A retry shifts serial ids, and ids travel: into foreign keys, JSON, texts and results. So each
// sequence is moved to a range of its own, in which an id is known by its value anywhere. A sequence
// stays where it is if the clean run notices the move, as a program does that expects id 1.

// move is the range that a sequence gets.
type move struct {
	sequence string
	mask.Range
}

// sequence is one that the database begins with.
type sequence struct {
	Name                   string
	Increment, Most, Cache int64
	next                   int64
}

func sequencesOf(ctx context.Context, url string) (sequences []sequence, err error) {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, conn.Close(ctx)) }()
	list, _ := conn.Query(ctx, "select seqrelid::regclass::text, seqincrement, seqmax, seqcache from pg_sequence order by 1") // the rows have the error
	sequences, err = pgx.CollectRows(list, pgx.RowToStructByPos[sequence])
	for i := 0; i < len(sequences) && err == nil; i++ {
		s := &sequences[i]
		err = conn.QueryRow(ctx, "select last_value + is_called::int * $1::int8 from "+s.Name, s.Increment).Scan(&s.next)
	}
	return sequences, err
}

// The ranges: far from round numbers, short enough for texts of six digits, and for smallserial.
const (
	firstID, idsPerSequence           = 613_007, 5_003
	firstSmallID, smallIDsPerSequence = 21_011, 503
	// attempts is how many times over a range has room for the ids of the clean run, and for the cache
	// of a session.
	attempts = 32
)

// movesOf returns a range for each sequence that has room for one.
func movesOf(sequences []sequence, clean *record.Run) (moves []move) {
	var written int64
	for _, commit := range clean.Commits {
		written += int64(len(commit.Rows))
	}
	large, small := int64(firstID), int64(firstSmallID)
	for _, s := range sequences {
		if s.Increment < 1 || s.Increment > 1<<20 || s.Cache > 1<<20 || s.next < 0 || s.next > s.Most/2 {
			continue
		}
		free, size := &large, int64(idsPerSequence)
		if s.Most <= 1<<15 {
			free, size = &small, smallIDsPerSequence
		}
		first, size := *free, max(size, attempts*(written+s.Cache)*s.Increment)
		if s.next > first/2 { // ids of the initial rows must not fall into a range
			first += s.next + firstID*10
		}
		if first < s.Most-size {
			moves = append(moves, move{s.Name, mask.Range{First: first, Last: first + size - 1, Offset: first - s.next}})
			*free += size
		}
	}
	return moves
}

// moved returns the database with some sequences moved.
func (e *exploration) moved(d database, moves []move) (database, error) {
	if s, ok := d.(served); ok {
		next := map[string]int64{}
		for _, m := range moves {
			next[m.sequence] = m.First
		}
		s.snapshot = s.snapshot.WithNextValues(next)
		return s, nil
	}
	return d.derive(e.ctx, func(sim *simnode.Sim) error {
		return e.runner.Maintain(e.ctx, sim, func(ctx context.Context, url string) error {
			conn, err := pgx.Connect(ctx, url)
			if err != nil {
				return err
			}
			for _, m := range moves {
				_, failed := conn.Exec(ctx, "select setval($1::text::regclass, $2, false)", m.sequence, m.First)
				err = errors.Join(err, failed)
			}
			return errors.Join(err, conn.Close(ctx))
		})
	})
}

// moveSequences moves each sequence whose move the clean run doesn't notice.
func (e *exploration) moveSequences(natural database, moves []move, clean *record.Run) (all bool, err error) {
	if len(moves) == 0 {
		return true, nil
	}
	d, err := e.moved(e.database, moves)
	if err != nil {
		return false, fmt.Errorf("moving the sequences: %w", err)
	}
	run, err := e.executeOn(d, clean.Plan)
	if err != nil {
		return false, err
	}
	ranges := slices.Clone(e.ranges)
	for _, m := range moves {
		ranges = append(ranges, m.Range)
	}
	back := movedBack(run, ranges)
	sound := run.Hang == "" && run.Broken == clean.Broken && oracle.SameStatuses(run, clean)
	same := func() bool { return sound && e.masks.Repeats(oracle.Outcome(back), oracle.Outcome(clean)).Size() == 0 }
	if sound && !same() { // a time in whole seconds may have changed since the clean run
		again, err := e.executeOn(natural, clean.Plan)
		if err != nil {
			return false, err
		}
		e.masks.Learn(clean, again)
	}
	if same() {
		e.database, e.ranges = d, ranges
		return true, nil
	}
	if len(moves) == 1 {
		if sound && run.SameCourse(clean) { // the program computes something from an id, which a retry would change too
			e.masks.Learn(back, clean)
		}
		return false, nil
	}
	first, err := e.moveSequences(natural, moves[:len(moves)/2], clean)
	if err != nil {
		return false, err
	}
	second, err := e.moveSequences(natural, moves[len(moves)/2:], clean)
	return first && second, err
}

// movedBack returns the rows and results of a run as they would be if no sequence had been moved.
func movedBack(run *record.Run, ranges []mask.Range) *record.Run {
	back := &record.Run{Began: run.Began, Copies: slices.Clone(run.Copies)}
	for i, c := range back.Copies {
		back.Copies[i].Result = mask.MoveBack(c.Result, ranges)
	}
	for _, commit := range run.Commits {
		rows := record.Delta{}
		for _, row := range commit.Rows {
			values := make([]hook.Value, len(row.Values))
			for i, v := range row.Values {
				values[i] = hook.Value{Text: mask.MoveBack(v.Text, ranges), Null: v.Null}
			}
			rows.Add(row.Table, values, row.Count)
		}
		back.Commits = append(back.Commits, record.Commit{Copy: commit.Copy, Rows: rows})
	}
	return back
}
