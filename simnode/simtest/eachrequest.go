package simtest

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"testing"

	"github.com/anywriter/anywriter/simnode/explore"
)

// EachRequest explores a whole API from its tests. It calls client once, which sends any requests to
// [Copy.ServiceURL], and may use the database too. It then tries each of those requests under faults and
// beside the others, and fails the test for each finding. It is [Explorer.Run] with only Schema, Service
// and EachRequest set.
func EachRequest(t testing.TB, schema *Schema, service func(context.Context, *Copy) (http.Handler, error), client func(context.Context, *Copy) error) {
	t.Helper()
	Explorer{Schema: schema, Service: service, EachRequest: true}.Run(t, func(ctx context.Context, c *Copy) (any, error) { return nil, client(ctx, c) })
}

// survivingFatal lets an API's tests use t.Fatal. The requests so far are explored all the same.
func survivingFatal(client explore.Program) explore.Program {
	return func(ctx context.Context, c explore.Copy) (result string, err error) {
		err = errors.New("it has called t.Fatal")
		var ended sync.WaitGroup
		ended.Go(func() { result, err = client(ctx, c) }) // ends with the client
		ended.Wait()
		return result, err
	}
}
