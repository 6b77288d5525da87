package traffic

import (
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/simsupport/secret"
)

// Routes returns each request's method and path, with {id} for the variable parts, as in "PUT /users/{id}".
// A part is variable if it looks generated, or if any request below it has used it as a key in the database,
// unless it is the API's version. The operation of GraphQL or RPC follows, as in "POST /graphql createOrder".
func Routes(exchanges []*Exchange) (routes []string) {
	root := newPathTree(exchanges)
	for i, name := range operationNames(exchanges) {
		routes = append(routes, strings.TrimSpace(root.route(&exchanges[i].Request, true)+" "+name))
	}
	return routes
}

// SplitRoute returns the method and path of a route, and its operation or "".
func SplitRoute(route string) (methodAndPath, operation string) {
	if words := strings.SplitN(route, " ", 3); len(words) == 3 {
		return words[0] + " " + words[1], words[2]
	}
	return route, ""
}

// MayBeRenamed reports whether a route may be an earlier recording's under another name. A part of the path is
// {id} only if a request has used it as a key, and the first baselines have no operations.
func MayBeRenamed(earlier, route string) bool {
	earlierPath, earlierOperation := SplitRoute(earlier)
	path, operation := SplitRoute(route)
	isSame := func(a, b string) bool { return a == b || a == "{id}" || b == "{id}" }
	return (earlierOperation == "" || earlierOperation == operation) && slices.EqualFunc(strings.Split(earlierPath, "/"), strings.Split(path, "/"), isSame)
}

// LegacyRoutes returns the routes as tokens of version e1 have them: without an
// operation, and with {id} for a version that is a number.
func LegacyRoutes(exchanges []*Exchange) (routes []string) {
	root := newPathTree(exchanges)
	for _, x := range exchanges {
		routes = append(routes, root.route(&x.Request, false))
	}
	return routes
}

// pathTree is what a recording shows about the paths that begin with the same segments.
type pathTree struct {
	children map[string]*pathTree
	// generated counts the children that look generated.
	generated int
	// requests counts the requests with such a path, and ends those whose path has no further segment.
	requests, ends int
	// isKey is set if a request has used the last segment as a key. isUnused is set if one has succeeded
	// in the database without doing so.
	isKey, isUnused bool
}

func newPathTree(exchanges []*Exchange) *pathTree {
	root := &pathTree{requests: len(exchanges)}
	for _, x := range exchanges {
		node, path := root, x.Request.Path()
		last := strings.Count(strings.TrimRight(path, "/"), "/")
		for i, segment := range strings.Split(path, "/") {
			node = node.child(segment)
			plain, _ := url.PathUnescape(segment) // the recorder's server has checked the escapes
			isKey := i > 1 && plain != "" && slices.Contains(x.Footprint.Keys, plain)
			node.isKey = node.isKey || isKey
			node.isUnused = node.isUnused || !slices.Contains(x.Footprint.Keys, plain) && succeedsInDatabase(x)
			if node.requests++; i == last && i > 0 {
				node.ends++
			}
		}
	}
	return root
}

func succeedsInDatabase(x *Exchange) bool {
	return len(x.Footprint.Statements) > 0 && !x.Response.Refuses() && !x.Response.Fails()
}

func (t *pathTree) child(segment string) *pathTree {
	if t.children == nil {
		t.children = map[string]*pathTree{}
	}
	if t.children[segment] == nil {
		t.children[segment] = &pathTree{}
		if generatedSegment.MatchString(segment) {
			t.generated++
		}
	}
	return t.children[segment]
}

// generatedSegment matches a part of a path that is a number, or has the form of an ID or a token.
var generatedSegment = regexp.MustCompile(`^\d+(\.\w+)?$|\d.*\d.{8}|.{8}\d.*\d`)

// route is called on the root, for one of its requests.
func (t *pathTree) route(r *Request, keepsVersion bool) string {
	segments, parent := strings.Split(r.Path(), "/"), t
	for i, segment := range segments {
		node := parent.children[segment]
		isVariable := generatedSegment.MatchString(segment) || len(secret.RandomWords(segment)) > 0 || node.isKey
		if isVariable && !(keepsVersion && parent.hasVersion(segment, t.requests)) {
			segments[i], keepsVersion = "{id}", false // no version follows an ID
		}
		parent = node
	}
	return r.Method + " " + strings.Join(segments, "/")
}

// The forms of a version. An ID seldom has the first, and often the second.
var (
	dottedVersion = regexp.MustCompile(`^v?\d{1,4}(\.\d{1,3}){1,2}$`)
	plainVersion  = regexp.MustCompile(`^v?(\d{1,2}|20\d\d-\d\d(-\d\d)?)$`)
)

// hasVersion reports whether a child is the API's version. total is the number of all requests.
func (t *pathTree) hasVersion(segment string, total int) bool {
	node, isAlone := t.children[segment], t.generated <= 1
	if dottedVersion.MatchString(segment) && !node.isKey {
		return isAlone || node.ends == 0
	}
	// Some row may have the ID 1 by chance, but not in each request. An ID is usually requested itself, and
	// so is its collection.
	isPrefix := isAlone && node.ends == 0 && t.ends == 0 && 2*node.requests > total
	return isPrefix && node.isUnused && (dottedVersion.MatchString(segment) || plainVersion.MatchString(segment))
}
