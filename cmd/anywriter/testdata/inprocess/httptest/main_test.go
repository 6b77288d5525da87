package main

import (
	"database/sql"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"testing"
)

// setUp needs the function explored from docs/guides/in-process-tests.md.
func setUp(t *testing.T) (*sql.DB, http.Handler) {
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	must(t, err)
	t.Cleanup(func() { db.Close() })
	_, err = db.Exec("truncate accounts")
	must(t, err)
	return db, explored(newHandler(db))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestOpenWithAServer(t *testing.T) {
	db, handler := setUp(t)
	server := httptest.NewServer(handler)
	defer server.Close()
	response, err := server.Client().PostForm(server.URL+"/accounts", url.Values{"name": {"ann"}})
	must(t, err)
	must(t, response.Body.Close())
	must(t, db.QueryRow("select from accounts where name = 'ann'").Scan())
}

func TestDepositWithARecorder(t *testing.T) {
	db, handler := setUp(t)
	_, err := db.Exec("insert into accounts values ('ann', 100)")
	must(t, err)
	request := httptest.NewRequest("POST", "/deposits", strings.NewReader("name=ann"))
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response := httptest.NewRecorder()
	handler.ServeHTTP(response, request)
	if response.Body.String() != "110" {
		t.Fatal(response.Code, response.Body)
	}
}
