package driver_test

import (
	"database/sql"
	"log"
	"time"
)

// A program with a DB for each tenant gives each an idle time. An unused DB then closes its
// connections, and sends no probes.
func Example_dbForEachTenant() {
	tenants := map[string]*sql.DB{}
	for _, name := range []string{"acme", "globex"} {
		db, err := sql.Open("anywriter", "postgres://app@n1,n2,n3/"+name)
		if err != nil {
			log.Fatal(err)
		}
		db.SetConnMaxIdleTime(5 * time.Second)
		tenants[name] = db
	}
}
