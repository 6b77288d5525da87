package tidy

import (
	"slices"
	"strings"
)

// simulator is the folder whose packages stand in wings.
const simulator = "simnode/internal/"

// wings gives for each wing of the simulator the other wings that it may import.
// docs/ARCHITECTURE.md has the picture.
var wings = map[string][]string{
	"control":      {"server", "sql/function", "node", "cache", "storage", "quorum", "world", "base"},
	"dsql":         {"server", "sql/execute", "sql/query", "sql/function", "cache", "schema", "syntax", "value", "base"},
	"server":       {"sql/execute", "sql/query", "sql/function", "cache", "schema", "syntax", "value", "base"},
	"sql/execute":  {"sql/query", "sql/function", "cache", "schema", "syntax", "value", "base"},
	"sql/query":    {"sql/function", "cache", "schema", "syntax", "value", "base"},
	"sql/function": {"cache", "schema", "value", "base"},
	"node":         {"cache", "schema", "quorum", "world", "base"},
	"cache":        {"schema", "value", "quorum", "base"},
	"schema":       {"syntax", "value", "base"},
	"syntax":       {"base"},
	"value":        {"base"},
	"storage":      {"quorum", "world", "base"},
	"quorum":       {"base"},
	"world":        {},
	"base":         {},
}

// wingOf returns the wing of a package, or "" if it stands in none.
func wingOf(pkg string) string {
	for wing := range wings {
		if covers(simulator+wing+"/...", pkg) {
			return wing
		}
	}
	return ""
}

// acrossWings says why a package of the simulator may not import another, or returns "".
func acrossWings(from, to string) string {
	if !strings.HasPrefix(from, simulator) || !covers("simnode/...", to) {
		return ""
	}
	wing, other := wingOf(from), wingOf(to)
	switch {
	case wing == "":
		return "the package stands in no wing"
	case wing != other && !slices.Contains(wings[wing], other):
		return "the wing " + wing + " imports only [" + strings.Join(wings[wing], ", ") + "]"
	}
	return ""
}
