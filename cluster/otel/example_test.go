package otel_test

import (
	"database/sql"
	"log"

	anyotel "github.com/anywriter/anywriter/cluster/otel"
	"github.com/anywriter/anywriter/driver"
)

func ExampleInstrument() {
	db, err := sql.Open("anywriter", "postgres://app@n1,n2,n3/bank")
	if err != nil {
		log.Fatal(err)
	}
	c, err := driver.FromDB(db)
	if err != nil {
		log.Fatal(err)
	}
	stop, err := anyotel.Instrument(c, anyotel.Config{Name: "bank"})
	if err != nil {
		log.Fatal(err)
	}
	defer stop()
}
