package pgtest

import (
	"testing"

	"github.com/jackc/pgx/v5"
)

// AmericanEnglish makes the server's database postgres anew in the locale en_US.UTF-8; it
// must be empty and unused. On a machine without that locale the test is skipped.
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
	if _, err := conn.Exec(t.Context(), "create database american template template0 locale 'en_US.UTF-8'"); err != nil {
		t.Skipf("this machine has no locale en_US.UTF-8: %v", err)
	}
	for _, sql := range []string{"drop database postgres", "alter database american rename to postgres"} {
		if _, err := conn.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	return s
}
