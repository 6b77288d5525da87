package driver_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/simnode"
)

func depositHandler(db *sql.DB) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		key := r.Header.Get("Idempotency-Key")
		if key == "" {
			http.Error(w, "Idempotency-Key is missing", http.StatusBadRequest)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), 30*time.Second)
		defer cancel()
		err := driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
			result, err := tx.ExecContext(ctx, "insert into requests values ($1) on conflict do nothing", key)
			if err != nil {
				return err
			}
			if n, err := result.RowsAffected(); err != nil || n == 0 {
				return err // an earlier request with this key was committed
			}
			_, err = tx.ExecContext(ctx, "update accounts set balance = balance + 10 where id = 1")
			return err
		})
		switch {
		case err == nil:
			w.WriteHeader(http.StatusNoContent)
		case driver.OutcomeOf(err) == driver.CommitSent:
			log.Printf("deposit %q: %v", key, err)
			w.Header().Set("Retry-After", "1")
			http.Error(w, "the deposit may have been made; repeat the request with the same key", http.StatusServiceUnavailable)
		default:
			log.Printf("deposit %q: %v", key, err)
			http.Error(w, "this request made no deposit", http.StatusInternalServerError)
		}
	}
}

// The answer to the first COMMIT is lost. The client repeats its request with the same key,
// and the deposit is made once.
func ExampleOutcomeOf_handler() {
	ctx := context.Background()
	sim, db, stop := openBank(ctx)
	defer stop()
	if _, err := db.ExecContext(ctx, "create table requests (key text primary key)"); err != nil {
		log.Fatal(err)
	}
	node := sim.Node(1)
	if _, err := node.DropCommitReply(simnode.AfterCommit, 1); err != nil {
		log.Fatal(err)
	}
	for range 2 {
		request := httptest.NewRequestWithContext(driver.WithNode(ctx, node.Addr()), http.MethodPost, "/deposits", nil)
		request.Header.Set("Idempotency-Key", "4711")
		response := httptest.NewRecorder()
		depositHandler(db)(response, request)
		fmt.Println(response.Code, balanceOf(ctx, db, 1))
	}
	// Output:
	// 503 110
	// 204 110
}
