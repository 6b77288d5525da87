// Command httptest is a service whose tests call its handler in process.
package main

import (
	"database/sql"
	"fmt"
	"log"
	"net/http"
	"os"

	_ "github.com/jackc/pgx/v5/stdlib"
)

func newHandler(db *sql.DB) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /accounts", func(w http.ResponseWriter, r *http.Request) {
		if _, err := db.Exec("insert into accounts (name) values ($1)", r.FormValue("name")); err != nil {
			http.Error(w, "try again", http.StatusInternalServerError)
		}
	})
	// The bug: two deposits at once read the same balance.
	mux.HandleFunc("POST /deposits", func(w http.ResponseWriter, r *http.Request) {
		var balance int
		err := db.QueryRow("select balance + 10 from accounts where name = $1", r.FormValue("name")).Scan(&balance)
		if err == nil {
			_, err = db.Exec("update accounts set balance = $1 where name = $2", balance, r.FormValue("name"))
		}
		if err != nil {
			http.Error(w, "try again", http.StatusInternalServerError)
			return
		}
		fmt.Fprint(w, balance)
	})
	return mux
}

func main() {
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), newHandler(db)))
}
