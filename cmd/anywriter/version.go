package main

import (
	"cmp"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"strings"
)

const versionUsage = `usage: anywriter version

Prints the versions of anywriter, pgx and Go, and the platform.
`

// runVersion prints what the program was built from.
func runVersion(args []string, stdout, stderr io.Writer) error {
	if err := parseFlags(newFlagSet("version", versionUsage), args, stderr); err != nil {
		return err
	}
	info, _ := debug.ReadBuildInfo()
	_, err := fmt.Fprintf(stdout, "%s, %s %s/%s\n", versionOf(cmp.Or(info, new(debug.BuildInfo))), runtime.Version(), runtime.GOOS, runtime.GOARCH)
	return err
}

// versionOf names the module's version, which go build derives from the commit, and pgx's.
func versionOf(info *debug.BuildInfo) string {
	var text strings.Builder
	text.WriteString("anywriter " + cmp.Or(info.Main.Version, "(devel)"))
	for _, dep := range info.Deps {
		if dep.Path == "github.com/jackc/pgx/v5" {
			text.WriteString(", pgx " + dep.Version)
		}
	}
	return text.String()
}
