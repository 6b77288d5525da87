package dsn

import (
	"fmt"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"
)

// routing is what a program's changes of pgx's configuration say about the choice of a node. It is
// translated into keys.
type routing struct {
	// target is the value of target_session_attrs that a changed ValidateConnect stands for, or "".
	target string
	// reserve is set if the program has added fallbacks at other addresses to a single host, and the
	// name doesn't describe the cluster.
	reserve bool
}

// ImpliesMesh reports whether engine=mesh only stands for the program's fallbacks. The servers may be
// unrelated then, and the work must leave a host that fails although nothing elects a writer.
func (n Node) ImpliesMesh() bool { return n.impliesMesh }

// targetOf returns the value of target_session_attrs for which pgconn installs a validator. It returns ""
// for a program's own function.
func targetOf(validate pgconn.ValidateConnectFunc) string {
	for target, f := range map[string]pgconn.ValidateConnectFunc{
		"any":               nil,
		targetReadWrite:     pgconn.ValidateConnectTargetSessionAttrsReadWrite,
		targetPrimary:       pgconn.ValidateConnectTargetSessionAttrsPrimary,
		targetPreferStandby: pgconn.ValidateConnectTargetSessionAttrsPreferStandby,
		TargetStandby:       pgconn.ValidateConnectTargetSessionAttrsStandby,
		TargetReadOnly:      pgconn.ValidateConnectTargetSessionAttrsReadOnly,
	} {
		if sameCode(validate, f) {
			return target
		}
	}
	return ""
}

// keys returns the given keys of a name, with those that the routing stands for.
func (r routing) keys(given map[string]string) (map[string]string, error) {
	b := builder{given: maps.Clone(given)}
	if r.reserve {
		// Only a mesh may have unrelated servers and also keeps its work on a writer that is slow or full.
		maps.Copy(b.given, map[string]string{"engine": "mesh", "writer_order": "listed", "max_writers": "1"})
	}
	if r.target == "" {
		return b.given, nil
	}
	if readFromOf(b.given[targetKey]) != "" {
		delete(b.given, "read_from") // it only repeats the former target
	}
	delete(b.given, targetKey)
	err := b.giveRole(r.target)
	if err == nil {
		err = b.applyRole(new(Settings))
	}
	if err != nil {
		return nil, fmt.Errorf("anywriter: Config.ConnConfig.ValidateConnect stands for %s=%s: %w", targetKey, r.target, err)
	}
	return b.given, nil
}

// describesCluster reports whether a name has a key that says how its nodes belong together or share the work.
func describesCluster(given map[string]string) bool {
	keys := []string{"engine", "writer_order", "max_writers", "balancer", "discover", "commit_fence"}
	return slices.ContainsFunc(keys, func(key string) bool { return given[key] != "" })
}
