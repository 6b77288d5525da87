package simtest_test

import (
	"context"
	"fmt"
	"net/http"

	"github.com/anywriter/anywriter/simnode/simtest"
)

// A client repeats a request that has failed, and the endpoint isn't idempotent.
func ExampleRequest() {
	t := newExampleTest() // the *testing.T of your test
	defer t.cleanUp()

	explorer := simtest.Explorer{
		Schema: counter,
		Retry:  true,
		Service: func(_ context.Context, c *simtest.Copy) (http.Handler, error) {
			mux := http.NewServeMux()
			mux.HandleFunc("POST /visits", func(w http.ResponseWriter, r *http.Request) {
				if _, err := c.Pool().Exec(r.Context(), "update counter set n = n + 1"); err != nil {
					http.Error(w, "try again", http.StatusServiceUnavailable)
				}
			})
			return mux, nil
		},
	}
	report := explorer.Report(t, simtest.Request("POST", "/visits", "page=home"))
	fmt.Println(report.Finding.Kind)
	// Output: written twice
}
