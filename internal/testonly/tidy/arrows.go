package tidy

import (
	"slices"
	"strconv"
	"strings"
)

// Module is the import path that arrows are drawn in.
const Module = "github.com/anywriter/anywriter"

// fixtures is the package that serves tests alone, and so may import both halves.
const fixtures = "internal/testonly/drivertest"

// simFixtures serves the simulator's tests alone, and so stands in no wing.
const simFixtures = simulator + "simbed"

// testPackage gives users the driver on a simulated cluster, and so imports both halves.
const testPackage = "simnode/simtest"

// seam has the types of the simulator's public seam, which every wing may import.
const seam = "simnode/hook"

// virtualTime is the package with which tests sleep in a bubble of testing/synctest.
const virtualTime = "internal/testonly/virtualtime"

// pgxSuite runs pgx's own tests, and is for tests only.
const pgxSuite = "internal/testonly/pgxsuite"

// stockMatrix has the load and the oracle of the stock deployments, and is for tests only.
const stockMatrix = "internal/testonly/stock"

// forbidden says what the files of a package may not import, tests apart. A
// pattern that ends in "/..." covers the package and everything below it.
var forbidden = []struct {
	from   string
	to     []string
	reason string
}{
	{"driver/...", []string{"simnode/...", "sqltest/...", "internal/testonly/...", "internal/simsupport/..."}, "an application that imports the driver must not link the simulator"},
	{"cluster/...", []string{"simnode/...", "sqltest/...", "driver/...", "internal/testonly/...", "internal/simsupport/..."}, "cluster stands below driver and knows no simulator"},
	{"cluster/internal/...", []string{"cluster"}, "operations stand above their mechanisms"},
	{"cluster/internal/topology", []string{
		"cluster/internal/exchange", "cluster/internal/commitfence/...", "cluster/internal/wire/prepared",
		"cluster/internal/wire/bundle", "internal/stmtclass", "internal/fence", "internal/retry",
	}, "the topology knows nothing of statements"},
	{"cluster/internal/exchange", []string{"balancer", "health", "internal/retry"}, "an exchange neither picks a node nor tries again"},
	{"cluster", []string{
		"cluster/internal/transport/pool", "cluster/internal/transport/socket", "cluster/internal/transport/dials", "cluster/internal/topology/admission",
	}, "operations get connections from the topology"},
	{"health/...", []string{"simnode/...", "sqltest/...", "driver/...", "cluster/...", "balancer/..."}, "health stands below cluster"},
	{"balancer/...", []string{"..."}, "pickers are pure and import nothing of ours"},
	{"simnode/...", []string{"driver/...", "cluster/...", "health/...", "balancer/...", "sqltest/..."}, "the simulator is a server and knows no client"},
	{"sqltest/...", []string{"driver/...", "cluster/...", "health/...", "balancer/...", "simnode/..."}, "the test kit serves any database/sql driver"},
	{"internal/...", []string{"driver/...", "cluster/...", "simnode/...", "sqltest/...", "health/...", "balancer/..."}, "internal packages stand at the bottom"},
	{"simnode/internal/storage/volume", []string{"simnode/internal/world/...", "simnode/internal/storage/service"}, "the volume's core is pure"},
}

// pure lists the packages that are functions of values: no network, no files,
// no clock, no locks.
var pure = []string{
	"balancer", "cluster/internal/topology/role", "cluster/internal/topology/nodestate", "cluster/internal/topology/election", "cluster/internal/decision", "internal/outcome", "internal/sqlstate", "internal/stmtclass",
	"internal/engine", "cluster/internal/sessionstate", "cluster/internal/topology/handles", "cluster/internal/transport/logins", "cluster/internal/transport/retire", "internal/simsupport/migration", "internal/simsupport/secret",
	"simnode/internal/quorum/message", "simnode/internal/quorum/certify", "simnode/internal/quorum/origin",
	"simnode/internal/storage/volume", "simnode/internal/quorum/member",
	"simnode/explore/internal/record", "simnode/explore/internal/search", "simnode/explore/internal/mask",
	"simnode/explore/internal/oracle", "simnode/explore/internal/explain", "simnode/explore/report",
	"simnode/explore/internal/calls", "simnode/explore/internal/queue", "simnode/explore/internal/dedup",
	"simnode/explore/internal/traffic", "simnode/explore/internal/experiment",
}

var impureImports = []string{"net", "os", "os/exec", "syscall", "sync", "database/sql", "math/rand"}

// pureAllows lists, per pure package, impure imports that its job needs.
var pureAllows = map[string][]string{
	// Candidates share their in-flight counters as atomics; pickers take no lock.
	"balancer": {"sync/atomic"},
	// A checkout records its times in atomics, and takes no lock.
	"cluster/internal/topology/handles": {"sync/atomic"},
}

// ownedImports gives the packages that alone may import something.
var ownedImports = map[string][]string{
	"database/sql/driver":                 {"driver", "sqltest/availability", "internal/testonly/repeater", fixtures, "cluster/internal/wire/argmemo"}, // the kit needs ErrBadConn only, and argmemo Valuer
	"github.com/pganalyze/pg_query_go/v6": {"simnode/internal/syntax/grammar", "simnode/internal/syntax/parse", "simnode/internal/dsql/dialect"},
	"github.com/wasilibs/go-pgquery":      {"simnode/internal/syntax/grammar"},
	"github.com/sony/gobreaker/v2":        {"health"},
	"github.com/xdg-go/scram":             {"simnode/internal/server/auth"},
}

// Arrows finds imports that point the wrong way, impure imports and clock reads
// in pure packages, and imports that belong to one package alone.
func Arrows(files []*File) []Finding {
	var out []Finding
	for _, f := range files {
		if f.Test {
			continue
		}
		for _, spec := range f.Syntax.Imports {
			path, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				continue
			}
			if text := forbiddenImport(f.Package, path); text != "" {
				out = append(out, f.finding(spec.Pos(), "arrows", "%s may not import %s: %s", f.Package, path, text))
			}
		}
		if slices.Contains(pure, f.Package) {
			out = append(out, selectorUses(f, "time", "Now", "pure", "a pure package takes the time as a parameter")...)
		}
	}
	return out
}

func forbiddenImport(from, path string) string {
	if owners, ok := ownedImports[path]; ok && !slices.Contains(owners, from) {
		return "only " + strings.Join(owners, ", ") + " may"
	}
	if slices.Contains(pure, from) && slices.Contains(impureImports, path) && !slices.Contains(pureAllows[from], path) {
		return "the package is pure"
	}
	local, ours := strings.CutPrefix(path, Module)
	if !ours {
		return ""
	}
	local = strings.TrimPrefix(local, "/")
	switch {
	case from == fixtures, from == simFixtures, from == virtualTime, from == pgxSuite, from == stockMatrix:
		return ""
	case local == fixtures, local == simFixtures, local == virtualTime, local == pgxSuite, local == stockMatrix, local == "internal/testonly/longtest", local == "internal/testonly/repeater":
		return "only tests may"
	case from == testPackage && (local == "driver" || local == "cluster" || local == "cluster/pgxpool"), local == seam && covers("simnode/...", from):
		return ""
	}
	for _, rule := range forbidden {
		if !covers(rule.from, from) {
			continue
		}
		for _, to := range rule.to {
			if covers(to, local) && !sameTree(from, local) {
				return rule.reason
			}
		}
	}
	return acrossWings(from, local)
}

// covers reports whether pattern names pkg.
func covers(pattern, pkg string) bool {
	if pattern == "..." {
		return true
	}
	base, deep := strings.CutSuffix(pattern, "/...")
	return pkg == base || deep && strings.HasPrefix(pkg, base+"/")
}

// sameTree reports whether both packages stand below one top-level folder, where
// the rules between folders do not apply. Packages simnode and cluster assemble their
// internal parts, so the rules that name a part apply inside them.
func sameTree(from, to string) bool {
	top := func(pkg string) string { first, _, _ := strings.Cut(pkg, "/"); return first }
	return top(from) == top(to) && top(from) != "simnode" && top(from) != "cluster" && top(from) != "internal"
}
