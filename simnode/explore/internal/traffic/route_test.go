package traffic

import (
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

func TestVersionIsNoID(t *testing.T) {
	// A request is a path, and then the keys that it has used.
	for want, requests := range map[string][]string{
		"/api/2.0/users/{id}":        {"/api/2.0/users/7 7"},
		"/api/1.0/users":             {"/api/1.0/users", "/api/2.0/users"},
		"/rpc/2.0/":                  {"/rpc/2.0/"},
		"/api/v1.2.3/users":          {"/api/v1.2.3/users"},
		"/api/3/users/{id}":          {"/api/3/users/3 3", "/api/3/users", "/health"},
		"/1/statuses":                {"/1/statuses", "/1/users", "/"},
		"/2024-01-01/orders":         {"/2024-01-01/orders", "/2024-01-01/users"},
		"/users/{id}/posts":          {"/users/1/posts 1", "/users/1/likes 1"},
		"/projects/{id}/issues/{id}": {"/projects/1/issues/5 5", "/projects/1/issues 1", "/projects 1"},
		"/teams/{id}/members":        {"/teams/1/members", "/teams/1/members", "/teams/1/"},
		"/shops/{id}/items":          {"/shops/1/items", "/shops/1/items", "/shops/2/items"},
		"/days/{id}/close":           {"/days/2024-01-01/close", "/login", "/orders"},
		"/packages/{id}/yank":        {"/packages/1.2/yank 1.2"},
		"/prices/{id}":               {"/prices/9.99", "/prices/1.50"},
		"/apps/{id}/{id}/files":      {"/apps/7/1.2/files 7"},
	} {
		var exchanges []*Exchange
		for _, request := range requests {
			words := strings.Fields(request)
			exchanges = append(exchanges, &Exchange{
				Request: Request{Method: "PUT", Target: words[0]}, Response: Response{Status: 200},
				Footprint: record.Footprint{Statements: []uint32{1}, Keys: words[1:]},
			})
		}
		require.Equal(t, "PUT "+want, Routes(exchanges)[0])
	}
}

func post(contentType, body string) Request {
	return Request{Method: "POST", Target: "/api", Header: map[string][]string{"Content-Type": {contentType}}, Body: []byte(body)}
}

func graphQL(document, members string) Request {
	return post("application/json", `{"query": `+strconv.Quote(document)+members+`}`)
}

const persisted = `"extensions": {"persistedQuery": {"version": 1, "sha256Hash": "ecf4edb46db40b5132295c0291d62fb6"}}`

func TestOperationIsPartOfTheRoute(t *testing.T) {
	const two = `query A { orders { id } } mutation B($id: ID! = "{") @live { pay(id: $id) }`
	const upload = "--b\r\nContent-Disposition: form-data; name=\"operations\"\r\n\r\n" +
		`{"query": "mutation($f: Upload!) { attach(file: $f) }"}` + "\r\n--b--\r\n"
	for _, test := range []struct {
		want    string
		request Request
	}{
		{"createOrder", graphQL(`mutation { createOrder(input: {items: [{n: 1}]}) { id } }`, "")},
		{"orders", graphQL(`{ orders { items(first: 1) { id } } __typename }`, `, "operationName": null`)},
		{"pay", graphQL(two, `, "operationName": "B"`)},
		{"", graphQL(two, "")},
		{"", graphQL(two, `, "operationName": "C"`)},
		{"pay,ship", graphQL(`mutation { a: ship(id: 1) b: pay(id: 1), c: pay(id: 2) @include(if: true) }`, "")},
		{"pay", graphQL("# mutation { no }\nmutation { # }\n pay(note: \"\"\" ) \\\"\"\" } \"\"\", b: \"\\\")\") }", "")},
		{"pay,ship", graphQL(`fragment F on Mutation { pay ...F } mutation { ...F ... on Mutation { ... @skip(if: false) { ship } } }`, "")},
		{"users.create", graphQL(`mutation { users { create(name: "ann") { id } } }`, "")},
		{"logout", graphQL(`mutation { logout { ok } }`, "")},
		{"pay,ship", post("application/json", `[{"query": "mutation { pay }"}, {"query": "mutation { ship }"}]`)},
		{"me", Request{Method: "POST", Target: "/api?query=" + url.QueryEscape("{ me }")}},
		{"me", post("application/x-www-form-urlencoded", "query=%7Bme%7D")},
		{"pay", post("application/graphql", "mutation { pay }")},
		{"attach", post("multipart/form-data; boundary=b", upload)},
		{"Pay", post("application/json", `{"operationName": "Pay", `+persisted+`}`)},
		{"ecf4edb46db4", post("application/json", `{`+persisted+`}`)},
		{"a1", post("application/json", `{"documentId": "a1", "variables": {}}`)},
		{"order.create", post("application/json", `{"jsonrpc": "2.0", "method": "order.create"}`)},
		{"pay", post("text/plain", `{"method": "pay", "params": [], "id": null}`)},
		{"a,b", post("application/json", `[{"jsonrpc": "2.0", "method": "b", "id": 1}, 7, {"jsonrpc": "2.0", "method": "a"}]`)},
		{"wp.newPost", post("text/xml", "<?xml version=\"1.0\"?><methodCall>\n<methodName>wp.newPost</methodName></methodCall>")},
		{"", post("application/json", `{"method": "card", "id": 7}`)},
		{"", post("application/json", `{"id": "t1", "name": "mail", "variables": {}}`)},
		{"", post("application/json", `{"jsonrpc": "2.0", "method": "a\u001b b"}`)},
		{"", graphQL("red shoes", "")},
		{"", graphQL(`{job="api"}`, "")},
		{"", graphQL(`mutation { pay(`, "")},
		{"", graphQL(strings.Repeat("{a", 100_000), "")},
	} {
		exchanges := []*Exchange{{Request: test.request}}
		require.Equal(t, strings.TrimSpace("POST /api "+test.want), Routes(exchanges)[0], "%.200s", test.request.Body)
		require.Equal(t, "POST /api", LegacyRoutes(exchanges)[0])
	}
}

func TestPersistedQueryHasTheRouteOfItsDocument(t *testing.T) {
	routes := Routes([]*Exchange{{Request: post("application/json", `{`+persisted+`}`)}, {Request: graphQL("mutation { pay }", ", "+persisted)}})
	require.Equal(t, []string{"POST /api pay", "POST /api pay"}, routes)
}

func TestOnlyAGraphQLQueryIsSafeByPOST(t *testing.T) {
	for body, want := range map[string]bool{
		`{"query": "{ me }"}`: true,
		`[{"query": "{ me }"}, {"query": "mutation { pay }"}]`: false,
		`{` + persisted + `}`:                 false,
		`{"jsonrpc": "2.0", "method": "get"}`: false,
		`{}`:                                  false,
	} {
		r := post("application/json", body)
		require.Equal(t, want, r.IsSafe(), body)
	}
}

func FuzzRootFields(f *testing.F) {
	f.Add(`fragment F on M { a ...F } mutation B($a: I = 1) @d { x: b(c: """d""") { ... on T { e } } ...F }`)
	f.Fuzz(func(t *testing.T, document string) {
		names, _ := rootFields(document, "")
		for _, name := range names {
			require.Regexp(t, `^\w+(\.\w+)?$`, name)
		}
	})
}
