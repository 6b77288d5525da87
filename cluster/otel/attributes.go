package otel

import (
	"context"
	"errors"
	"io"
	"net"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"
	"go.opentelemetry.io/otel/attribute"
	semconv "go.opentelemetry.io/otel/semconv/v1.37.0"

	"github.com/anywriter/anywriter/cluster"
)

// Attributes for which the conventions have no name.
const (
	clusterKey   = attribute.Key("anywriter.cluster")
	nodeKey      = attribute.Key("anywriter.node")
	attemptKey   = attribute.Key("anywriter.attempt")
	attemptsKey  = attribute.Key("anywriter.attempts")
	hedgeKey     = attribute.Key("anywriter.hedge")
	abandonedKey = attribute.Key("anywriter.abandoned")
	outcomeKey   = attribute.Key("anywriter.outcome")
)

// callAttributes returns the attributes that a call's span and metric share. Each has few
// possible values, except for summary, which may be empty; see summarySet.
func (r *reporter) callAttributes(c cluster.CallEvent, summary string) []attribute.KeyValue {
	system := semconv.DBSystemNamePostgreSQL
	if c.Engine == "cockroachdb" {
		system = semconv.DBSystemNameCockroachDB
	}
	out := append(r.result(c.Node, c.Outcome, c.Err), system, semconv.DBNamespace(c.Database))
	// The conventions advise against a name that is taken from the query's text.
	switch {
	case c.Command != "":
		out = append(out, semconv.DBOperationName(c.Command))
	case len(c.Batch) > 1:
		out = append(out, semconv.DBOperationName("BATCH"))
	}
	if summary != "" {
		out = append(out, semconv.DBQuerySummary(summary))
	}
	return out
}

// attemptAttributes is callAttributes for an attempt.
func (r *reporter) attemptAttributes(a cluster.AttemptEvent) []attribute.KeyValue {
	out := r.result(a.Node, a.Outcome, a.Err)
	if a.Hedge {
		out = append(out, hedgeKey.Bool(true))
	}
	if a.Abandoned {
		out = append(out, abandonedKey.Bool(true))
	}
	return out
}

// result returns where and how a call or an attempt has ended.
func (r *reporter) result(node string, outcome cluster.Outcome, err error) []attribute.KeyValue {
	out := append(make([]attribute.KeyValue, 0, 10), clusterKey.String(r.name))
	if node != "" {
		out = appendServer(out, node)
	}
	if outcome != cluster.Unknown {
		out = append(out, outcomeKey.String(outcome.String()))
	}
	if err != nil {
		out = append(out, semconv.ErrorTypeKey.String(errorType(err)))
		if code := sqlState(err); code != "" {
			out = append(out, semconv.DBResponseStatusCode(code))
		}
	}
	return out
}

func appendServer(out []attribute.KeyValue, node string) []attribute.KeyValue {
	out = append(out, nodeKey.String(node))
	host, port, _ := net.SplitHostPort(node)
	number, err := strconv.Atoi(port)
	if err != nil { // a Unix socket
		return append(out, semconv.ServerAddress(node))
	}
	return append(out, semconv.ServerAddress(host), semconv.ServerPort(number))
}

func (r *reporter) pool(node string) attribute.KeyValue {
	return semconv.DBClientConnectionPoolName(r.name + "/" + node)
}

func sqlState(err error) string {
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok {
		return pgErr.Code
	}
	return ""
}

// errorType returns the SQLSTATE, or the kind of an error that no server has sent.
func errorType(err error) string {
	switch code := sqlState(err); {
	case code != "":
		return code
	case errors.Is(err, cluster.ErrBehind):
		return "behind"
	case errors.Is(err, cluster.ErrNoNode):
		return "no_node"
	case errors.Is(err, context.Canceled):
		return "canceled"
	case errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	case errors.As(err, new(net.Error)), errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF),
		errors.Is(err, pgconn.ErrConnClosed), errors.Is(err, cluster.ErrSessionLost):
		return "connection"
	default:
		return "_OTHER"
	}
}
