package workload_test

import (
	"context"
	"database/sql"
	"log"
	"os"
	"time"

	"github.com/anywriter/anywriter/sqltest/workload"
)

func Example() {
	ctx := context.Background()
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()

	bank, err := workload.NewBank(workload.BankConfig{
		DB: db, Duration: 10 * time.Second,
	})
	if err != nil {
		log.Fatal(err)
	}
	for _, step := range []func(context.Context) error{bank.Setup, bank.Run, bank.Verify} {
		if err := step(ctx); err != nil {
			log.Fatal(err)
		}
	}
}
