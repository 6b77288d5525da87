package sqlfile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// Find returns the files that Load would run, in its order, each once.
func Find(fsys fs.FS, patterns ...string) ([]string, error) {
	if fsys == nil {
		return nil, errors.New("the file system of the SQL files is nil")
	}
	if len(patterns) == 0 {
		patterns = []string{"."}
	}
	var all []string
	for _, pattern := range patterns {
		names, err := match(fsys, path.Clean(pattern))
		if err != nil {
			return nil, fmt.Errorf("%q: %w", pattern, err)
		}
		if len(names) == 0 {
			return nil, fmt.Errorf("no SQL file matches %q: %w", pattern, fs.ErrNotExist)
		}
		slices.SortFunc(names, naturally)
		for _, name := range names {
			if !slices.Contains(all, name) {
				all = append(all, name)
			}
		}
	}
	return all, nil
}

// match returns the files of one name, folder or glob.
func match(fsys fs.FS, pattern string) ([]string, error) {
	if info, err := fs.Stat(fsys, pattern); err == nil {
		if info.IsDir() {
			return inFolder(fsys, pattern)
		}
		return []string{pattern}, nil
	}
	found, err := fs.Glob(fsys, pattern)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, name := range found {
		if info, err := fs.Stat(fsys, name); err == nil && info.IsDir() {
			inner, err := inFolder(fsys, name)
			if err != nil {
				return nil, err
			}
			names = append(names, inner...)
		} else if wanted(name) && (isSQL(name) || path.Ext(pattern) == path.Ext(name) && path.Ext(name) != "") {
			names = append(names, name)
		}
	}
	return names, nil
}

// inFolder returns the *.sql files of a folder, or those of its subfolders if it has none. Beside
// migrations, a subfolder holds templates or queries; without them, it is the root of an embed.FS,
// or there is one for each migration.
func inFolder(fsys fs.FS, folder string) ([]string, error) {
	entries, err := fs.ReadDir(fsys, folder)
	if err != nil {
		return nil, err
	}
	var names, folders []string
	for _, entry := range entries {
		switch name := path.Join(folder, entry.Name()); {
		case !wanted(name):
		case entry.IsDir():
			folders = append(folders, name)
		case isSQL(name):
			names = append(names, name)
		}
	}
	if len(names) > 0 {
		return names, nil
	}
	for _, name := range folders {
		inner, err := inFolder(fsys, name)
		if err != nil {
			return nil, err
		}
		names = append(names, inner...)
	}
	return names, nil
}

func isSQL(name string) bool { return strings.EqualFold(path.Ext(name), ".sql") }

// wanted is false for hidden files and for down migrations.
func wanted(name string) bool {
	return !strings.HasPrefix(path.Base(name), ".") && !goes(name, "down")
}

// goes reports whether a file's name says that it migrates in a direction, "up" or "down".
func goes(name, direction string) bool {
	stem := strings.TrimSuffix(strings.ToLower(path.Base(name)), strings.ToLower(path.Ext(name)))
	return stem == direction || strings.HasSuffix(stem, "."+direction)
}

var digitsOrNot = regexp.MustCompile(`[0-9]+|[^0-9]+`)

// naturally orders names with their numbers by value: 2 comes before 10.
func naturally(a, b string) int {
	order := slices.CompareFunc(digitsOrNot.FindAllString(a, -1), digitsOrNot.FindAllString(b, -1), func(x, y string) int {
		if isDigit(x[0]) && isDigit(y[0]) {
			x, y = strings.TrimLeft(x, "0"), strings.TrimLeft(y, "0")
			return cmp.Or(cmp.Compare(len(x), len(y)), cmp.Compare(x, y))
		}
		return cmp.Compare(x, y)
	})
	return cmp.Or(order, cmp.Compare(a, b))
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
