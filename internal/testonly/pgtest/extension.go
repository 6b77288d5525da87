package pgtest

import (
	"testing"

	"github.com/jackc/pgx/v5"
)

// NeedExtension skips the test unless CREATE EXTENSION would install the given version of an
// extension. It is for an extension that some of CI's servers lack. It returns s.
func (s *Server) NeedExtension(t testing.TB, name, version string) *Server {
	t.Helper()
	if s.extensionVersion(t, name) != version {
		t.Skipf("PostgreSQL %d lacks version %s of extension %s; set %s to a server that has it", s.Major(), version, name, BinEnv)
	}
	return s
}

// NeedContrib calls [Missing] unless the server has an extension that comes with PostgreSQL. It returns s.
func (s *Server) NeedContrib(t testing.TB, name string) *Server {
	t.Helper()
	if s.extensionVersion(t, name) == "" {
		Missing(t, "this PostgreSQL comes without "+name)
	}
	return s
}

// extensionVersion returns the version that CREATE EXTENSION would install, or "".
func (s *Server) extensionVersion(t testing.TB, name string) (version string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), s.DSN())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close(t.Context()) }()
	const query = "select coalesce(max(default_version), '') from pg_available_extensions where name = $1"
	if err := conn.QueryRow(t.Context(), query, name).Scan(&version); err != nil {
		t.Fatal(err)
	}
	return version
}
