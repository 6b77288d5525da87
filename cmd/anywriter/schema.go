package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/internal/sqlfile"
)

// schemaFlag is the files and folders of --init.
type schemaFlag []string

func (f *schemaFlag) define(flags *flag.FlagSet) {
	flags.Func("init", "load this SQL `file`, or the files of this folder, first; may be repeated", func(name string) error {
		if name == "" {
			return errors.New("want a file or a folder")
		}
		*f = append(*f, filepath.ToSlash(name))
		return nil
	})
}

// load runs the files on a database.
func (f schemaFlag) load(ctx context.Context, url string) error {
	if len(f) == 0 {
		return nil
	}
	conn, err := pgconn.Connect(ctx, url)
	if err != nil {
		return fmt.Errorf("--init: %w", err)
	}
	defer func() { _ = conn.Close(ctx) }()
	return sqlfile.Load(ctx, conn, disk{}, f...)
}

// disk is the machine's files. Unlike os.DirFS it takes any path, so that an error names a file as
// the user has written it.
type disk struct{}

func (disk) Open(name string) (fs.File, error)     { return os.Open(name) }
func (disk) Stat(name string) (fs.FileInfo, error) { return os.Stat(name) }
