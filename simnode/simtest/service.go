package simtest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/url"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/anywriter/anywriter/internal/dsn"
	"github.com/anywriter/anywriter/simnode/explore"
)

// Request returns a function that sends one request to Explorer.Service. Its result is the status, the
// Location header and the body of the response. A status of 400 or more is an error, and a redirect
// isn't followed. A function that calls it gets the body as a string; if it returns that string, all
// three are compared.
//
// The path begins with a slash and may have a query. Each header has the form "Name: value". Unless
// a header sets Content-Type, the body is sent as JSON if it is valid JSON, and otherwise as a form.
func Request(method, path, body string, headers ...string) Func {
	return func(ctx context.Context, c *Copy) (any, error) {
		request, err := newRequest(ctx, c.ServiceURL(), method, path, body, headers)
		if err != nil {
			return nil, explore.Abort(fmt.Errorf("simtest.Request: %w", err))
		}
		response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
		if err != nil {
			return nil, fmt.Errorf("%s %s: %w", request.Method, path, err)
		}
		defer func() { _ = response.Body.Close() }()
		text, err := io.ReadAll(response.Body)
		if err != nil {
			return nil, fmt.Errorf("%s %s: %w", request.Method, path, err)
		}
		if response.StatusCode >= http.StatusBadRequest {
			return nil, fmt.Errorf("%s %s: %s: %.500s", request.Method, path, response.Status, strings.TrimSpace(string(text)))
		}
		c.response.Store(&httpResponse{response.StatusCode, response.Header.Get("Location"), string(text)})
		return string(text), nil
	}
}

// httpResponse is what is compared of the response to a Request.
type httpResponse struct {
	status         int
	location, body string
}

// String returns a line with the status and the location, and then the body.
func (r *httpResponse) String() string {
	return strings.TrimSpace(fmt.Sprintf("HTTP %d %s", r.status, r.location)) + "\n" + r.body
}

func newRequest(ctx context.Context, serviceURL, method, path, body string, headers []string) (*http.Request, error) {
	if serviceURL == "" {
		return nil, errors.New("a request needs Explorer.Service")
	}
	if !strings.HasPrefix(path, "/") {
		return nil, fmt.Errorf("the path %q must begin with a slash", path)
	}
	request, err := http.NewRequestWithContext(ctx, method, serviceURL+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	for i, header := range headers {
		name, value, ok := strings.Cut(header, ":")
		if !ok { // the text may be a credential, so the error doesn't quote it
			return nil, fmt.Errorf(`header %d must have the form "Name: value"`, i+1)
		}
		request.Header.Add(name, strings.TrimSpace(value))
	}
	request.Host = request.Header.Get("Host")
	if body != "" && request.Header.Get("Content-Type") == "" {
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		if json.Valid([]byte(body)) {
			request.Header.Set("Content-Type", "application/json")
		}
	}
	return request, nil
}

// service adapts Explorer.Service. Parallel jobs share it.
type service struct {
	newHandler func(context.Context, *Copy) (http.Handler, error)
	closing    *sync.WaitGroup // counts the copies whose pools are still open
	// firstError is the first message of a server's error log, such as a handler's panic. Later ones are
	// dropped, because a search would repeat the message hundreds of times.
	firstError atomic.Pointer[string]
}

// serve is an explore.Service.
func (s *service) serve(ctx context.Context, env explore.Copy) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	handler, err := s.build(ctx, newCopy(ctx, env, s.closing))
	if err != nil {
		return redactedError{err, env.URL}
	}
	address, err := url.Parse(env.ServiceURL)
	if err != nil {
		return explore.Abort(err)
	}
	listener, err := net.Listen("tcp", address.Host)
	if err != nil {
		return err
	}
	server := &http.Server{
		Handler:     handler,
		BaseContext: func(net.Listener) context.Context { return ctx },
		ErrorLog:    log.New(errorLog{&s.firstError, env.URL}, "", 0),
	}
	// A client would keep an idle connection across a restart, and its next request would fail on it.
	server.SetKeepAlivesEnabled(false)
	defer func() { _ = server.Close() }()
	// Unlike listener.Close, server.Close makes Serve wait until the port is free for a restart.
	context.AfterFunc(ctx, func() { _ = server.Close() })
	if err := server.Serve(listener); ctx.Err() == nil {
		return err
	}
	return nil
}

// build calls Explorer.Service. A panic there would end a real server, so it is the service's error.
func (s *service) build(ctx context.Context, c *Copy) (handler http.Handler, err error) {
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("panic: %v\n\n%s", value, debug.Stack())
		}
	}()
	if handler, err = s.newHandler(ctx, c); err == nil && handler == nil {
		err = explore.Abort(errors.New("the handler that Explorer.Service returned is nil"))
	}
	return handler, err
}

func (s *service) logFirstError(t testing.TB) {
	t.Helper()
	if message := s.firstError.Load(); message != nil {
		t.Logf("simtest: the service's first logged error: %s", *message)
	}
}

// errorLog is a writer that keeps the first message, without the password of url.
type errorLog struct {
	first *atomic.Pointer[string]
	url   string
}

func (l errorLog) Write(p []byte) (int, error) {
	message := dsn.HidePassword(l.url, string(p))
	l.first.CompareAndSwap(nil, &message)
	return len(p), nil
}
