package faultsql

import (
	"context"
	"strconv"

	"github.com/anywriter/anywriter/simnode/internal/server/adminsql"
)

// nodeFunctions returns the faults of nodes, and the functions that add and remove a node.
func (s *schema) nodeFunctions() []adminsql.Function {
	// onOwnNode says when the function acts if the node is the caller's.
	define := func(name string, onOwnNode adminsql.When, do func(context.Context, Node) error) adminsql.Function {
		return adminsql.Function{Name: name, Params: []string{"node bigint"}, Plan: func(a *adminsql.Args) adminsql.Action {
			n, when := s.findNode(a, a.Int("node")), adminsql.AtOnce
			if a.Int("node") == a.Caller {
				when = onOwnNode
			}
			return voidAction(when, func(ctx context.Context) error { return do(ctx, n) })
		}}
	}
	infallible := func(inject func(Node)) func(context.Context, Node) error {
		return func(_ context.Context, n Node) error { inject(n); return nil }
	}
	remove := define("remove_node", adminsql.Meanwhile, func(ctx context.Context, n Node) error { return s.Cluster.RemoveNode(ctx, n.Number()) })
	return []adminsql.Function{
		define("kill", adminsql.AfterHangUp, infallible(Node.Kill)),
		define("freeze", adminsql.AfterAnswer, infallible(Node.Freeze)),
		define("isolate", adminsql.AfterAnswer, infallible(Node.Isolate)),
		define("set_read_only", adminsql.AtOnce, infallible(Node.SetReadOnly)),
		define("reset", adminsql.AfterHangUp, infallible(Node.Reset)),
		define("thaw", adminsql.AtOnce, infallible(Node.Thaw)),
		define("drain", adminsql.AfterAnswer, func(ctx context.Context, n Node) error { return n.Drain(ctx) }),
		define("start", adminsql.AtOnce, func(ctx context.Context, n Node) error {
			if err := n.Start(); err != nil {
				return err
			}
			ctx, cancel := s.Clock.WithTimeout(ctx, readyTimeout, context.DeadlineExceeded)
			defer cancel()
			return n.WaitReady(ctx)
		}),
		{Name: "set_lag", Params: []string{"node bigint", "lag interval"}, Plan: func(a *adminsql.Args) adminsql.Action {
			n, lag := s.findNode(a, a.Int("node")), a.Duration("lag")
			return voidAction(adminsql.AtOnce, func(context.Context) error { return n.SetLag(lag) })
		}},
		{Name: "set_max_connections", Params: []string{"node bigint", "connections bigint"}, Plan: func(a *adminsql.Args) adminsql.Action {
			n, limit := s.findNode(a, a.Int("node")), a.Int("connections")
			if limit < 0 {
				a.Refuse("connections must not be negative, got %d", limit)
			}
			return voidAction(adminsql.AtOnce, func(context.Context) error { return n.SetMaxConnections(limit) })
		}},
		{Name: "add_node", Returns: "integer", Plan: func(*adminsql.Args) adminsql.Action {
			return adminsql.Action{Do: func(ctx context.Context) (string, error) {
				if err := s.Cluster.CheckAddable(); err != nil {
					return "", withSQLState(err)
				}
				ctx, cancel := s.Clock.WithTimeout(ctx, readyTimeout, context.DeadlineExceeded)
				defer cancel()
				n, err := s.Cluster.AddNode(ctx)
				if err != nil {
					return "", withSQLState(err)
				}
				return strconv.Itoa(n), nil
			}}
		}},
		{Name: remove.Name, Params: remove.Params, Plan: func(a *adminsql.Args) adminsql.Action {
			if n := s.findNode(a, a.Int("node")); n != nil {
				if err := s.Cluster.CheckRemovable(n.Number()); err != nil { // the caller's own node leaves after the answer
					return voidAction(adminsql.AtOnce, func(context.Context) error { return err })
				}
			}
			return remove.Plan(a)
		}},
	}
}
