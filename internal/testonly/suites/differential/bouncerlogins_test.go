package differential_test

import (
	"context"
	"net"
	"sync/atomic"
	"time"
)

// These are defaults of PgBouncer.
const (
	serverConnectTimeout    = 15 * time.Second
	serverLoginRetry        = 15 * time.Second
	dnsMaxTTL               = 15 * time.Second
	defaultQueryWaitTimeout = 120 * time.Second
)

const errLoginFailing poolerError = "server login has been failing, cached error: connect failed (server_login_retry)"

// bouncerLogins opens a pooler's server connections as PgBouncer does. It makes one attempt at a time, and after a
// failure none for serverLoginRetry. Clients that already wait go on waiting, and later ones are refused.
type bouncerLogins struct {
	ctx        context.Context
	dialServer dialer
	// turn holds a value during an attempt. Its holder owns attemptedAt.
	turn        chan struct{}
	attemptedAt time.Time
	// isFailing is set from a failed attempt until one succeeds.
	isFailing atomic.Bool
}

func newBouncerLogins(ctx context.Context, dialServer dialer) *bouncerLogins {
	return &bouncerLogins{ctx: ctx, dialServer: dialServer, turn: make(chan struct{}, 1)}
}

// dial is a serverDialer.
func (b *bouncerLogins) dial() (net.Conn, error) {
	if b.isFailing.Load() {
		go func() { // ends within serverConnectTimeout
			if conn := b.attempt(); conn != nil {
				_ = conn.Close()
			}
		}()
		return nil, errLoginFailing
	}
	ctx, cancel := context.WithTimeout(b.ctx, defaultQueryWaitTimeout)
	defer cancel()
	for began := time.Now(); ; {
		if conn := b.attempt(); conn != nil {
			return conn, nil
		}
		pause := roundTripTime // for another client's login
		if time.Since(began) > 10*time.Millisecond {
			pause = time.Second / 3 // the period of PgBouncer's maintenance
		}
		if sleep(ctx, pause) != nil {
			return nil, errQueryWaitTimeout
		}
	}
}

// attempt returns a new connection, or nil if the attempt has failed or isn't due.
func (b *bouncerLogins) attempt() net.Conn {
	select {
	case b.turn <- struct{}{}:
		defer func() { <-b.turn }()
	default:
		return nil
	}
	if b.isFailing.Load() && time.Since(b.attemptedAt) < serverLoginRetry {
		return nil
	}
	b.attemptedAt = time.Now()
	ctx, cancel := context.WithTimeout(b.ctx, serverConnectTimeout)
	defer cancel()
	conn, err := b.dialServer(ctx)
	b.isFailing.Store(err != nil)
	return conn
}
