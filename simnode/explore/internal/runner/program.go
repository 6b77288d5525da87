package runner

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
)

// Program is one copy of the code under test. It must return when ctx ends.
type Program func(ctx context.Context, env Env) (result string, err error)

// Env tells a Program where its servers are.
type Env struct {
	// Number is the copy's number, from 1, or 0 for a program that is no copy.
	Number int
	// URL is the database's.
	URL string
	// ServiceURL is the address of the service under test, or "".
	ServiceURL string
	// PublicURL is set for the service itself. It is the address that the service's clients know: see Front.
	PublicURL string
	// Stubs is nil without stubs, and otherwise the same in all runs of a Runner.
	Stubs *StubURLs
}

// StubURLs has the URL of each stub, by its name.
type StubURLs map[string]string

// Abort is an error of a program that ends the exploration.
type Abort struct{ Err error }

// Error gives the text of Err.
func (a *Abort) Error() string { return a.Err.Error() }

// Unwrap gives Err.
func (a *Abort) Unwrap() error { return a.Err }

// Crash is the error of a program that has died instead of reporting a failure.
type Crash struct{ Err error }

// Error gives the text of Err.
func (c *Crash) Error() string { return c.Err.Error() }

// Unwrap gives Err.
func (c *Crash) Unwrap() error { return c.Err }

// Refusal is the error of a request that the service has turned down on purpose.
type Refusal struct{ Response string }

// Error gives the response.
func (r *Refusal) Error() string { return r.Response }

// exit is how a program has ended.
type exit struct {
	result   string
	err      error
	panicked bool
}

// call runs a program, and calls exited even if the program panics or calls runtime.Goexit.
func call(ctx context.Context, program Program, env Env, exited func(exit)) {
	end := exit{err: &Abort{errors.New("a function has called t.Fatal or runtime.Goexit: return an error instead")}}
	defer func() {
		if value := recover(); value != nil {
			end = exit{err: fmt.Errorf("panic: %v\n%s", value, debug.Stack()), panicked: true}
		}
		exited(end)
	}()
	result, err := program(ctx, env)
	end = exit{result: result, err: err}
}
