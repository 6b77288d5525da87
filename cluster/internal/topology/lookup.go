package topology

import (
	"context"
	"errors"
	"net"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/topology/reach"
	"github.com/anywriter/anywriter/health"
)

// With Docker or a headless service of Kubernetes, a server's name disappears with the server, and comes
// back with it. So a failed lookup of a node's name is an outage of its address, like a closed port, even
// if the name doesn't exist. This file tells such a failure from the other errors of a login.
//
// A mistyped name looks the same. As the only name, it fails a call after about a second, but RunTx and Retry
// with a deadline try until that ends. A mistyped primary beside a standby delays a write until its deadline,
// or for outage_wait if it has none.

// lookupError is an error of a node's LookupFunc. A program's own resolver may return errors of any type.
type lookupError struct{ error }

// Unwrap returns the lookup's own error.
func (e *lookupError) Unwrap() error { return e.error }

// markLookupErrors wraps the errors of a lookup function. An answer without an address becomes an error too,
// and so does the end of the context.
func markLookupErrors(lookup pgconn.LookupFunc) pgconn.LookupFunc {
	return func(ctx context.Context, host string) ([]string, error) {
		found, err := reach.Lookup(ctx, host, lookup)
		switch {
		case err != nil:
			return nil, &lookupError{err}
		case len(found) == 0:
			return nil, &lookupError{&net.DNSError{Err: "no address", Name: host, IsNotFound: true}}
		default:
			return found, nil
		}
	}
}

// isFailedLookup reports whether a login has found no address for the node's name, by LookupFunc or
// inside a dial function. It reports false for a lookup that the driver has canceled, and for the name of
// another service that a hook needs.
func isFailedLookup(err error) bool {
	var dial *transportError
	failedInDial := errors.As(err, &dial) && errors.As(dial, new(*net.DNSError))
	failedInLookup := errors.As(err, new(*lookupError))
	return (failedInDial || failedInLookup) && !errors.Is(err, context.Canceled)
}

// isLookupTimeout reports whether a login has failed because the lookup of the node's name has timed out.
func isLookupTimeout(err error) bool {
	return isFailedLookup(err) && health.KindOf(err) == health.EventProbeTimeout
}
