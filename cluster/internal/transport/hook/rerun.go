package hook

import (
	"cmp"
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// loginKey is the key of a connection's loginHooks in its CustomData.
const loginKey = "anywriter.login"

// loginHooks are the application's functions that pgconn has called for one connection.
// BeforeConnect may choose different ones for each connection. Either may be nil.
type loginHooks struct {
	validate, after func(context.Context, *pgconn.PgConn) error
	// readOnlyDefault is what the server reported before either ran.
	readOnlyDefault string
}

// saveLoginHooks makes the connection of a configuration keep its hooks for Rerun. It also
// gives pgconn's AfterConnect a timeout, because connect_timeout doesn't cover it.
func (h Hooks) saveLoginHooks(config *pgconn.Config) {
	saved := loginHooks{validate: config.ValidateConnect, after: config.AfterConnect}
	if saved.validate == nil && saved.after == nil && h.After == nil {
		return
	}
	config.ValidateConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		saved := saved // several logins may share the configuration
		saved.readOnlyDefault = conn.ParameterStatus("default_transaction_read_only")
		conn.CustomData()[loginKey] = saved
		if saved.validate == nil {
			return nil
		}
		return saved.validate(ctx, conn)
	}
	if saved.after == nil {
		return
	}
	config.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		ctx, cancel := context.WithTimeout(ctx, cmp.Or(h.Timeout, defaultTimeout))
		defer cancel()
		return saved.after(ctx, conn)
	}
}

// HasLoginHooks reports whether Rerun has a hook to call for a connection.
func HasLoginHooks(conn *pgconn.PgConn) bool { return conn.CustomData()[loginKey] != nil }

// ReadOnlyDefaultAtLogin returns a connection's default_transaction_read_only before any hook has run. It
// returns "" if there are no hooks, or the server doesn't report the setting.
func ReadOnlyDefaultAtLogin(conn *pgconn.PgConn) string {
	saved, _ := conn.CustomData()[loginKey].(loginHooks)
	return saved.readOnlyDefault
}

// Rerun calls the hooks of a connection's login again, in the same order, after a session
// reset. After an error the caller must close the connection. LastError doesn't report it.
func (h Hooks) Rerun(ctx context.Context, conn *pgx.Conn) error {
	pc := conn.PgConn()
	saved, _ := pc.CustomData()[loginKey].(loginHooks)
	if err := call(ctx, h, "ValidateConnect", saved.validate, pc); err != nil {
		return err
	}
	if err := call(ctx, h, "AfterConnect", saved.after, pc); err != nil {
		return err
	}
	return cmp.Or(h.AfterConnect(ctx, conn), h.checkIdle(pc))
}
