package faultsql

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/control/fault"
	"github.com/anywriter/anywriter/simnode/internal/server/adminsql"
	"github.com/anywriter/anywriter/simnode/internal/world/clock"
)

// Config has what the functions act on.
type Config struct {
	Cluster Cluster
	Faults  *fault.Registry
	Network *fault.Network
	Storage *fault.Storage
	// Clock measures how long a function waits for nodes to serve.
	Clock *clock.Clock
}

// Cluster is the part of simnode.Sim that package fault doesn't cover. It must be safe for concurrent use.
type Cluster interface {
	Nodes() []Node
	// CheckAddable returns the outage that would keep AddNode waiting, or nil.
	CheckAddable() error
	// AddNode returns the number of the new node.
	AddNode(ctx context.Context) (int, error)
	// CheckRemovable returns the reason why RemoveNode would refuse node n or wait, or nil.
	CheckRemovable(n int) error
	RemoveNode(ctx context.Context, n int) error
	EndFaults(ctx context.Context) error
	HoldJobs() error
	StorageRows() []StorageRow
	HeadRows() []HeadRow
}

// Node has the faults of a node's process. simnode.Node documents them.
type Node interface {
	Number() int
	Row() NodeRow
	Kill()
	Start() error
	WaitReady(ctx context.Context) error
	Freeze()
	Thaw()
	Isolate()
	Reset()
	Drain(ctx context.Context) error
	SetLag(lag time.Duration) error
	SetMaxConnections(limit int) error
	SetReadOnly()
}

// schema builds the functions and views.
type schema struct{ Config }

// New returns the schema simnode of a cluster.
func New(cfg Config) *adminsql.Schema {
	s := &schema{cfg}
	return &adminsql.Schema{
		Functions: slices.Concat(s.nodeFunctions(), s.linkFunctions(), s.statementFunctions(), s.storageFunctions(), s.jobFunctions(), s.endFunctions()),
		Views:     s.views(),
	}
}

// readyTimeout bounds the wait for nodes that other faults keep from serving.
const readyTimeout = 10 * time.Second

func (s *schema) jobFunctions() []adminsql.Function {
	return []adminsql.Function{{Name: "hold_jobs", Plan: func(*adminsql.Args) adminsql.Action {
		return voidAction(adminsql.AtOnce, func(context.Context) error { return s.Cluster.HoldJobs() })
	}}}
}

func (s *schema) endFunctions() []adminsql.Function {
	return []adminsql.Function{
		{Name: "heal", Plan: func(*adminsql.Args) adminsql.Action {
			return voidAction(adminsql.AtOnce, func(ctx context.Context) error {
				ctx, cancel := s.Clock.WithTimeout(ctx, readyTimeout, context.DeadlineExceeded)
				defer cancel()
				return s.Cluster.EndFaults(ctx)
			})
		}},
		{Name: "undo", Params: []string{"id bigint"}, Plan: func(a *adminsql.Args) adminsql.Action {
			id := a.Int("id")
			if !slices.ContainsFunc(s.Faults.List(), func(f fault.Injection) bool { return f.ID == id }) {
				a.Refuse("there is no fault %d in simnode.faults", id)
			}
			return voidAction(adminsql.AtOnce, func(context.Context) error { s.Faults.Undo(id); return nil })
		}},
	}
}

// findNode returns the node with a number, or refuses the call and returns nil.
func (s *schema) findNode(a *adminsql.Args, number int) Node {
	var numbers []string
	for _, n := range s.Cluster.Nodes() {
		if n.Number() == number {
			return n
		}
		numbers = append(numbers, strconv.Itoa(n.Number()))
	}
	a.Refuse("there is no node %d, the nodes are %s", number, strings.Join(numbers, ", "))
	return nil
}

func (s *schema) nodeNumbers() (numbers []int) {
	for _, n := range s.Cluster.Nodes() {
		numbers = append(numbers, n.Number())
	}
	return numbers
}

// voidAction returns the Action of a function that has no result.
func voidAction(when adminsql.When, do func(context.Context) error) adminsql.Action {
	return adminsql.Action{When: when, Do: func(ctx context.Context) (string, error) { return "", withSQLState(do(ctx)) }}
}

// withSQLState gives an error of the cluster an SQLSTATE.
func withSQLState(err error) error {
	var known *sqlerr.Error
	code := "22023"
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fault.ErrNotSimulated):
		code = "0A000"
	case errors.Is(err, fault.ErrClosed), errors.Is(err, fault.ErrOutage), errors.Is(err, context.DeadlineExceeded), errors.As(err, &known):
		code = "55000"
	}
	return sqlerr.New(code, "%s", strings.TrimPrefix(err.Error(), "simnode: "))
}

// dropUndo returns only the error of a fault. The registry keeps the undo function.
func dropUndo(_ func(), err error) error { return err }
