package collection_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/simtest"
)

// fatalCatcher keeps the reason why an exploration has no verdict.
type fatalCatcher struct {
	testing.TB
	reason string
}

func (c *fatalCatcher) Fatal(args ...any) {
	c.reason = fmt.Sprint(args...)
	runtime.Goexit()
}

// verdictOf returns the report of an exploration, or the reason why there is none.
func verdictOf(t *testing.T, e simtest.Explorer, fns ...simtest.Func) (r *report.Report, reason string) {
	catcher := &fatalCatcher{TB: t}
	var explored sync.WaitGroup
	explored.Go(func() { r = e.Report(catcher, fns...) }) // ends with the exploration
	explored.Wait()
	return r, catcher.reason
}

// responder writes the response for the end of a handler.
type responder func(w http.ResponseWriter, result any, err error)

func byStatus(w http.ResponseWriter, result any, err error) {
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		http.Error(w, "not found", http.StatusNotFound)
	case err != nil:
		http.Error(w, "sorry", http.StatusInternalServerError)
	default:
		fmt.Fprint(w, result)
	}
}

// byBody responds with status 200, and one of two bodies.
func byBody(success, failure string) responder {
	return func(w http.ResponseWriter, _ any, err error) {
		if err != nil {
			fmt.Fprint(w, failure)
		} else {
			fmt.Fprint(w, success)
		}
	}
}

// serving returns the options for a service with one endpoint.
func serving(f simtest.Func, respond responder) simtest.Explorer {
	e := within(30)
	e.Schema, e.Service = forum, func(_ context.Context, c *simtest.Copy) (http.Handler, error) {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			result, err := f(r.Context(), c)
			respond(w, result, err)
		}), nil
	}
	return e
}

var postRoot = simtest.Request(http.MethodPost, "/", "")

func TestErrorWithStatus200(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for success, failure := range map[string]string{`{"success":true}`: `{"success":false}`, `{"ok":1}`: `{"ok":0}`, "gespeichert": "Fehler"} {
		t.Run(failure, func(t *testing.T) {
			t.Parallel()
			r, reason := verdictOf(t, serving(handle(findUser, deletePosts), byBody(success, failure)), postRoot)
			require.Contains(t, reason, failure, "%v", r)
			require.Contains(t, reason, "set ErrorPattern")
		})
	}
	t.Run("the same response", func(t *testing.T) {
		t.Parallel()
		r := serving(handle(findUser, deletePosts), byBody("done", "done")).Report(t, postRoot)
		require.Equal(t, report.LostWrite, r.Finding.Kind)
		require.Empty(t, r.Finding.Hint)
	})
}

func TestRetryThatIsRefused(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, c := range map[string]struct {
		run   simtest.Func
		stuck bool
	}{
		"the parent is deleted first":  {handle(findUser, deleteUser, deletePosts), true},
		"the parent is inserted first": {handle("insert into users (id) values (2)", "insert into posts values (2, 2)"), true},
		"the parent is deleted last":   {handle(findUser, deletePosts, deleteUser), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := serving(c.run, byStatus)
			e.Retry, e.Budget.Runs = true, 80
			r := e.Report(t, postRoot)
			require.Equal(t, c.stuck, r.Finding != nil, "%s", r)
			if c.stuck {
				require.Equal(t, report.HalfDone, r.Finding.Kind)
			}
		})
	}
}

func TestStatusAndLocationAreCompared(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	ignoresAnError := func(ctx context.Context, c *simtest.Copy) (any, error) {
		id, _ := handle(findUser)(ctx, c)
		return id, exec(ctx, c.Pool(), deletePosts)
	}
	for want, respond := range map[string]func(http.ResponseWriter, any){
		"/users/1": func(w http.ResponseWriter, id any) { w.Header().Set("Location", fmt.Sprint("/users/", id)) },
		"201": func(w http.ResponseWriter, id any) {
			if id == nil {
				w.WriteHeader(http.StatusCreated)
			}
		},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			r := serving(ignoresAnError, func(w http.ResponseWriter, id any, err error) {
				if err != nil {
					byStatus(w, id, err)
					return
				}
				respond(w, id)
			}).Report(t, postRoot)
			require.NotNil(t, r.Finding, "%s", r)
			require.Contains(t, r.Finding.Title, want)
		})
	}
}

func TestFailedCleanRunSaysWhy(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for want, f := range map[string]simtest.Func{
		`relation "replies" does not exist`: handle("delete from replies"),
		"never connected":                   func(context.Context, *simtest.Copy) (any, error) { return nil, errors.New("no database") },
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			_, reason := verdictOf(t, serving(f, byStatus), postRoot)
			require.Contains(t, reason, want)
		})
	}
}

// The finding needs a second start of the service, which must be waited for too.
func TestServiceListensBeforeItHasMigrated(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for _, delay := range []time.Duration{150 * time.Millisecond, 2 * time.Second} {
		t.Run(delay.String(), func(t *testing.T) {
			t.Parallel()
			var migrations sync.WaitGroup
			defer migrations.Wait()
			e := serving(runScript("retry update replies set n = n + 1"), byStatus)
			listen := e.Service
			e.Service = func(ctx context.Context, c *simtest.Copy) (http.Handler, error) {
				pool := c.Pool()
				migrations.Go(func() { // ends with ctx at the latest
					pause(ctx, delay)
					_ = execAll(ctx, pool, "create table replies (n int)", "insert into replies values (0)")
				})
				return listen(ctx, c)
			}
			r := e.Report(t, postRoot)
			require.NotNil(t, r.Finding, "%s", r)
			require.Equal(t, report.WrittenTwice, r.Finding.Kind)
		})
	}
}
