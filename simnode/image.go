package simnode

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/sequence"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define"
	"github.com/anywriter/anywriter/simnode/internal/storage/service"
)

// Image is the committed state of a cluster: its databases, rows, roles and the positions of its
// sequences. Sim.Image makes one, and Config.Image starts a cluster with it.
//
// An Image never changes and needs no Close. Any number of clusters may begin with it at once, with
// any number of nodes, inside and outside of testing/synctest. They share its memory, and none sees
// the writes of another.
type Image struct {
	rows         *mvcc.Image
	sequences    sequence.Saved
	transactions uint64 // how many have had a number
	generation   uint64
	roles        map[string]string // Config.Roles
	dsql         bool              // Config.DSQL
	version      int               // Config.ServerVersion
	database     string            // Config.Database
	// engine has the parsed texts, which depend on no schema. A suite sends the same ones to each cluster.
	engine *session.SQL
}

// ServerVersion returns the major version of PostgreSQL that the image's cluster has simulated.
func (im *Image) ServerVersion() int { return im.version }

// Image returns all that is committed at the call, without temporary tables. The cluster goes on,
// and may have open transactions and faults. The cost follows the number of rows.
//
// While none of the storage's heads leads, Image waits until ctx ends. With Config.Postgres the error
// is ErrNotSimulated.
func (s *Sim) Image(ctx context.Context) (*Image, error) {
	if s.postgres != nil {
		return nil, fmt.Errorf("simnode: Image: %w", ErrNotSimulated)
	}
	base, err := s.volume.Base(ctx)
	if errors.Is(err, service.ErrClosed) {
		return nil, ErrClosed
	}
	if err != nil {
		return nil, fmt.Errorf("simnode: Image: %w", err)
	}
	// The counters are read after the rows, so they are ahead of every value in a row.
	im := &Image{
		transactions: s.ledger.Given(), generation: s.generation + 1, roles: maps.Clone(s.cfg.Roles),
		dsql: s.cfg.DSQL, version: s.cfg.ServerVersion, database: s.cfg.Database, engine: s.engine,
	}
	im.sequences = s.sequences.Save()
	if im.rows, err = mvcc.NewImage(base, define.Computed); err != nil {
		return nil, fmt.Errorf("simnode: Image: %w", err)
	}
	return im, nil
}

// cache returns what each life of a node begins with. im may be nil.
func (im *Image) cache() *mvcc.Image {
	if im == nil {
		return nil
	}
	return im.rows
}

// restore gives a new cluster what it keeps beside its log. im may be nil.
func (im *Image) restore(s *Sim) {
	if im == nil {
		return
	}
	s.sequences.Restore(im.sequences)
	s.ledger.Continue(im.transactions)
	s.engine, s.generation = im.engine, im.generation
}
