package pgerr_test

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

func TestTextOfRefusedLogins(t *testing.T) {
	server := pgtest.Referee(t)
	config, err := pgconn.ParseConfig("postgres://postgres@" + server.Addr() + "," + server.Addr() + "/postgres?sslmode=disable")
	require.NoError(t, err)
	refusals := []error{pgerr.ErrPostponed, errors.New("a stranger")}
	config.ValidateConnect = func(context.Context, *pgconn.PgConn) (err error) {
		err, refusals = refusals[0], refusals[1:]
		return err
	}
	_, err = pgconn.ConnectConfig(t.Context(), config)
	require.Equal(t, "a stranger", pgerr.Text(err))

	config, err = pgconn.ParseConfig(server.DSN() + "&min_protocol_version=3.2")
	require.NoError(t, err)
	_, err = pgconn.ConnectConfig(t.Context(), config)
	require.Equal(t, "server protocol version too low", pgerr.Text(err))
}
