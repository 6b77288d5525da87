package pgtest

import (
	"errors"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// invalidLocale is the SQLSTATE of CREATE DATABASE with an unknown locale, wrong_object_type.
const invalidLocale = "42809"

// AmericanEnglish makes the server's database postgres anew in the locale en_US.UTF-8; it
// must be empty and unused. On a machine without that locale it calls [Missing].
func (s *Server) AmericanEnglish(t testing.TB) *Server {
	t.Helper()
	cfg, err := pgx.ParseConfig(s.DSN())
	if err != nil {
		t.Fatal(err)
	}
	cfg.Database = "template1"
	conn, err := pgx.ConnectConfig(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close(t.Context()) }()
	_, err = conn.Exec(t.Context(), "create database american template template0 locale 'en_US.UTF-8'")
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgErr.Code == invalidLocale {
		Missing(t, fmt.Errorf("this machine has no locale en_US.UTF-8: %w", err))
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, sql := range []string{"drop database postgres", "alter database american rename to postgres"} {
		if _, err := conn.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	return s
}
