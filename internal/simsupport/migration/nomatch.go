package migration

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/spelling"
)

// noMatchError is the error for a pattern that matches no SQL file.
type noMatchError struct{ pattern, cause string }

func (e *noMatchError) Error() string {
	return fmt.Sprintf("no SQL file matches %q: %s", e.pattern, e.cause)
}

func (e *noMatchError) Unwrap() error { return fs.ErrNotExist }

// noMatch returns an error that says why a pattern matches nothing.
func (s *files) noMatch(pattern string) error {
	return &noMatchError{pattern, s.whyNoMatch(path.Clean(pattern))}
}

func (s *files) whyNoMatch(name string) string {
	if f, err := s.folder(name); err == nil {
		tree := f.tree()
		programs, compressed := filter(tree, numberedProgram), filter(tree, compressedSQL)
		switch {
		case len(tree) == 0:
			return "the folder is empty"
		case f.has(pgDumpContents):
			return "the folder is " + isPgDumpArchive
		case len(programs) > 0:
			return fmt.Sprintf("migrations such as %s are programs; %s", programs[0], RunTheTool(""))
		case len(compressed) > 0:
			return compressed[0] + " is compressed; decompress it first"
		case slices.ContainsFunc(tree, isSQL):
			return "the folder has only down migrations"
		}
		return "the folder has only other files, such as " + tree[0] + "; " + RunTheTool("")
	}
	_, err := fs.Stat(s.fsys, name)
	switch {
	case !fs.ValidPath(name) && !s.exists("/") && !s.exists(".."):
		return `a path in an fs.FS is relative to its root and has no ".."`
	case errors.Is(err, fs.ErrPermission):
		return "permission denied"
	}
	// Find the first element of the path that doesn't exist.
	missing := name
	for dir := path.Dir(missing); dir != missing && !s.exists(dir); dir = path.Dir(missing) {
		missing = dir
	}
	parent, err := s.folder(path.Dir(missing))
	switch {
	case err != nil && path.Dir(missing) == ".":
		return "the root folder of the file system doesn't exist or can't be read"
	case err != nil:
		return path.Dir(missing) + " isn't a folder that can be read"
	case strings.ContainsAny(path.Base(missing), "*?["):
		return fmt.Sprintf("the glob matches no up migration in the folder %q", parent.dir)
	}
	cause := fmt.Sprintf("%q doesn't exist", missing)
	if missing == name {
		cause = "there is no such file or folder"
	}
	var siblings []string
	for _, sibling := range slices.Concat(parent.subfolders, parent.names) {
		siblings = append(siblings, path.Base(sibling))
	}
	if nearest, ok := spelling.Suggest(path.Base(missing), siblings); ok {
		cause += fmt.Sprintf("; did you mean %q?", parent.join(nearest))
	}
	return cause
}
