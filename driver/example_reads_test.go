package driver_test

import (
	"context"
	"fmt"
	"log"

	"github.com/anywriter/anywriter/driver"
)

// A read sees the earlier writes of its token on every node.
func ExampleWithCausality() {
	ctx := context.Background()
	_, db, stop := openBank(ctx)
	defer stop()

	var token driver.Token
	ctx = driver.WithCausality(ctx, &token)
	if _, err := db.ExecContext(ctx, "update accounts set balance = 70 where id = 1"); err != nil {
		log.Fatal(err)
	}
	var balance int // 70, whichever node answers
	if err := db.QueryRowContext(ctx, "select balance from accounts where id = 1").Scan(&balance); err != nil {
		log.Fatal(err)
	}
	fmt.Println(balance)
	// Output: 70
}
