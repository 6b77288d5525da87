package dedup

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/traffic"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// idVersion begins each ID. An ID of version 1 has no prefix.
const idVersion = "v2 "

// id names an anomaly in a baseline, as in "v2 race: PUT /users/{id}: users".
func (a *Anomaly) id() string {
	return strings.TrimSuffix(fmt.Sprintf("%s%s: %s: %s", idVersion, a.kind, strings.Join(a.blame.routes, " and "), a.blame.place), ": ")
}

// sharedID names the cause in all routes. The ID of an effect can't equal it, because a route has a slash.
func (c cause) sharedID() string { return idVersion + c.key }

// baseline has the IDs that are accepted.
type baseline struct {
	ids map[string]bool
	// v1 has the IDs of version 1, each split into its kind, its routes or its site, and its tables.
	v1 [][]string
	// hide has been applied to the IDs.
	hide func(string) string
}

func newBaseline(ids []string, hide func(string) string) baseline {
	b := baseline{ids: map[string]bool{}, hide: hide}
	for _, id := range ids {
		if b.ids[id] = true; !strings.HasPrefix(id, idVersion) {
			b.v1 = append(b.v1, append(strings.SplitN(id, ": ", 3), "", ""))
		}
	}
	return b
}

func (b baseline) accepts(e Effect, c cause) bool {
	return b.ids[b.hide(e.id())] || c.isShared && b.ids[b.hide(c.sharedID())] ||
		slices.ContainsFunc(b.v1, func(id []string) bool { return b.matchesV1(e, report.Kind(id[0]), id[1], id[2]) })
}

// matchesV1 reports whether an ID of version 1 stands for an effect. That version named one anomaly, and
// left out the others of its route and tables, also those beside another route.
func (b baseline) matchesV1(e Effect, kind report.Kind, routes, tables string) bool {
	if kind != e.kind {
		return false
	}
	if b.isSiteV1(routes, e) {
		return true
	}
	named, matching := strings.Split(routes, " and "), 0
	for _, old := range named {
		if slices.ContainsFunc(e.blame.routes, func(route string) bool { return isRouteV1(old, b.hide(route)) }) {
			matching++
		}
	}
	if matching == 0 || matching < len(named) && len(e.blame.routes) == 1 {
		return false
	}
	differing := b.hide(strings.Join(e.blame.tables, ", "))
	return tables == differing || overlap(strings.Split(tables, ", "), strings.Split(differing, ", ")) ||
		kind == report.HalfDone || kind == race && (tables == "" || differing == "")
}

// schemaOfInsert matches the schema in a site of version 1.
var schemaOfInsert = regexp.MustCompile(`^(insert into )\S+\.`)

// isSiteV1 reports whether an ID of version 1 names the anomaly by a site, in place of its routes.
func (b baseline) isSiteV1(site string, e Effect) bool {
	site = schemaOfInsert.ReplaceAllString(site, "$1")
	key := b.hide(e.blame.cause.key)
	if strings.HasSuffix(strings.ToLower(key), ": "+strings.ToLower(site)) {
		return true
	}
	// Any fault of a transaction may have been the first, and the site named the statement of that fault.
	return e.kind == ignoredError && strings.EqualFold(site, b.hide(e.blame.place)+" in a transaction")
}

// isRouteV1 reports whether version 1 gave a route the name old. It knew no operations, and took each part
// of a path such as "2.0" for an ID.
func isRouteV1(old, route string) bool {
	methodAndPath, _ := traffic.SplitRoute(route)
	return slices.EqualFunc(strings.Split(old, "/"), strings.Split(methodAndPath, "/"), func(old, part string) bool {
		return old == part || old == "{id}" && strings.ContainsAny(part, "0123456789")
	})
}
