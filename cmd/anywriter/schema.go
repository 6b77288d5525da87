package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/internal/simsupport/migration"
	"github.com/anywriter/anywriter/internal/simsupport/migrationwatch"
	"github.com/anywriter/anywriter/internal/simsupport/shellword"
	"github.com/anywriter/anywriter/internal/simsupport/sqlfile"
)

// databaseUsage describes --database.
const databaseUsage = "`name` of the database, for a schema that mentions it (default postgres)"

// schemaFlag is --init, --migration-tool and --setup.
type schemaFlag struct {
	patterns []string
	tool     string   // empty to recognise the tool from the layout
	setup    []string // shell command lines
}

func (f *schemaFlag) define(flags *flag.FlagSet) {
	flags.Func("init", "load this SQL `file`, or the migrations of this folder, first; may be repeated", func(name string) error {
		if name == "" {
			return errors.New("want a file or a folder")
		}
		f.patterns = append(f.patterns, filepath.ToSlash(name))
		return nil
	})
	tools := migration.ToolNames()
	flags.Func("migration-tool", "read the folders of --init by the rules of this `tool` (default: recognised from the layout): "+strings.Join(tools, ", "), func(name string) error {
		f.tool = strings.ToLower(name)
		if !slices.Contains(tools, f.tool) {
			return errors.New("want one of " + strings.Join(tools, ", "))
		}
		return nil
	})
	flags.Func("setup", "shell `command` that builds the schema in $DATABASE_URL, such as a migration tool; runs once, after --init; may be repeated", func(line string) error {
		f.setup = append(f.setup, line)
		return checkCommandLine(line)
	})
}

// isSet reports whether any of the flags was given.
func (f schemaFlag) isSet() bool { return len(f.patterns) > 0 || f.tool != "" || len(f.setup) > 0 }

// newWatch returns the Watch for build, or nil without --init. found may be nil.
func (f schemaFlag) newWatch(found func(migrationwatch.Finding)) *migrationwatch.Watch {
	if len(f.patterns) == 0 {
		return nil
	}
	return &migrationwatch.Watch{Found: found}
}

// build loads the files into a database, writes a line about them to log, and passes each command of
// --setup to runSetup. It starts the watch.
func (f schemaFlag) build(ctx context.Context, url string, watch *migrationwatch.Watch, log io.Writer, runSetup func(line string) error) error {
	if len(f.patterns) > 0 {
		plan, err := interruptible(ctx, func() (*migration.Plan, error) { return migration.Read(disk{}, f.tool, f.patterns...) })
		if err != nil {
			return err
		}
		if err := sqlfile.Run(ctx, url, plan); err != nil {
			return err
		}
		_, _ = fmt.Fprintln(log, "schema:", status.Printable(plan.Summary()))
		loaded := sqlfile.SchemaOf(plan)
		watch.BeginSetup(loaded)
		defer watch.Begin(loaded)
	} else if f.tool != "" {
		return errors.New("--migration-tool needs a folder of migrations: add --init")
	}
	for _, line := range f.setup {
		if err := runSetup(line); err != nil {
			return err
		}
	}
	return nil
}

// withRemedy returns the cause of a finding, and what to do about it.
func withRemedy(f migrationwatch.Finding) string {
	return f.Cause + " Leave out --init. If the database must be migrated before the program starts, run the tool itself: --setup " +
		shellword.Quote(cmp.Or(f.Command, "TOOL up")) + "."
}

// disk is the machine's files. Unlike os.DirFS it takes any path, so that an error names a file as
// the user has written it.
type disk struct{}

func (disk) Open(name string) (fs.File, error)      { return os.Open(name) }
func (disk) Stat(name string) (fs.FileInfo, error)  { return os.Stat(name) }
func (disk) Lstat(name string) (fs.FileInfo, error) { return os.Lstat(name) }

func (disk) ReadLink(name string) (string, error) {
	target, err := os.Readlink(name)
	return filepath.ToSlash(target), err
}
