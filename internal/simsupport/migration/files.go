package migration

import (
	"fmt"
	"io"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// files is a file system that reads each file and each folder once.
type files struct {
	fsys    fs.FS
	texts   map[string]content
	folders map[string]*folder
	marked  map[string][]*tool
	// included has the files that other files have included.
	included map[string]bool
	// links has the subfolders that are symbolic links.
	links map[string]bool
	// session splits the files in the order in which they run.
	session splitter
	// pattern is the pattern that is being read. Only the file that it names may be a pipe.
	pattern string
	// scriptsRead has the files that readScript has returned.
	scriptsRead map[string]bool
	used        usage
}

// content is the result of reading a file.
type content struct {
	text string
	err  error
}

func newFiles(fsys fs.FS) *files {
	return &files{
		fsys: fsys, texts: map[string]content{}, folders: map[string]*folder{}, marked: map[string][]*tool{},
		included: map[string]bool{}, links: map[string]bool{}, scriptsRead: map[string]bool{},
	}
}

// read returns the text of a file without its byte order mark.
func (s *files) read(name string) (string, error) {
	c, ok := s.texts[name]
	if !ok {
		c.text, c.err = s.readWithinLimit(name)
		s.texts[name] = c
	}
	return strings.TrimPrefix(c.text, byteOrderMark), c.err
}

func (s *files) readWithinLimit(name string) (string, error) {
	info, err := fs.Stat(s.fsys, name)
	if err != nil {
		return "", err
	}
	if !info.Mode().IsRegular() && (name != s.pattern || info.Mode()&fs.ModeDevice != 0) {
		return "", fmt.Errorf("%s isn't a regular file", name)
	}
	tooLarge := fmt.Errorf("%s: the files are larger than %d MB", name, maxFileBytes>>20)
	left := maxFileBytes - s.used.fileBytes
	if info.Size() > left {
		return "", tooLarge
	}
	file, err := s.fsys.Open(name)
	if err != nil {
		return "", err
	}
	defer func() { _ = file.Close() }()
	var text strings.Builder
	text.Grow(int(max(info.Size(), 0)))
	n, err := io.Copy(&text, io.LimitReader(file, left+1)) // a pipe has no size
	if n > left {
		return "", tooLarge
	}
	s.used.fileBytes += n
	return text.String(), err
}

// readScript returns the text of a file that is about to run.
func (s *files) readScript(name string) (string, error) {
	text, err := s.read(name)
	if err != nil {
		return "", err
	}
	if s.scriptsRead[name] {
		if err := s.used.generate(len(text)); err != nil {
			return "", fmt.Errorf("%s: %w", name, err)
		}
	}
	s.scriptsRead[name] = true
	return text, checkIsText(name, text)
}

// optional returns the text of a file, or "" if it can't be read.
func (s *files) optional(name string) string {
	text, _ := s.read(name)
	return text
}

func (s *files) exists(name string) bool {
	_, err := fs.Stat(s.fsys, name)
	return err == nil
}

func (s *files) isFolder(name string) bool {
	info, err := fs.Stat(s.fsys, name)
	return err == nil && info.IsDir()
}

// markedTools returns the tools whose markers a file has, in the order of the table.
func (s *files) markedTools(name string) []*tool {
	if found, ok := s.marked[name]; ok {
		return found
	}
	var found []*tool
	for _, t := range tools {
		if t.signature != nil && hasMarker(s.optional(name), t.signature) {
			found = append(found, t)
		}
	}
	s.marked[name] = found
	return found
}

// folder is the entries of one folder, without the hidden ones. Both lists have whole paths, in
// natural order.
type folder struct {
	*files
	dir        string
	names      []string
	subfolders []string
	// configs has the configurations that have been loaded for the folder.
	configs map[*configSpec]*loadResult
	// warnings describes the guesses that were made in listing the folder's migrations.
	warnings []string
	// prepared is true once the plan has the commands of a tool's prepareFirst.
	prepared bool
}

func (s *files) emptyFolder(dir string) *folder {
	return &folder{files: s, dir: dir, configs: map[*configSpec]*loadResult{}}
}

var errTooManyLinks = fmt.Errorf("too many levels of symbolic links, or more than %d folders behind them", maxLinkedFolders)

func (s *files) folder(dir string) (*folder, error) {
	if f, ok := s.folders[dir]; ok {
		return f, nil
	}
	if links := s.linksIn(dir); links > 0 {
		if s.used.linkedFolders++; links > maxLinks || s.used.linkedFolders > maxLinkedFolders {
			return nil, fmt.Errorf("%s: %w", dir, errTooManyLinks)
		}
	}
	entries, err := fs.ReadDir(s.fsys, dir)
	if err != nil {
		return nil, err
	}
	f := s.emptyFolder(dir)
	var links []string
	for _, entry := range entries {
		switch name := f.join(entry.Name()); {
		case isHidden(name):
		case entry.IsDir():
			f.subfolders = append(f.subfolders, name)
		case entry.Type()&fs.ModeSymlink == 0:
			f.names = append(f.names, name)
		case s.isFolder(name):
			links = append(links, name)
		case numbered.MatchString(entry.Name()) && path.Ext(name) == "" && !s.exists(name):
			return nil, fmt.Errorf("%s: the target of this symbolic link doesn't exist", name)
		default:
			f.names = append(f.names, name)
		}
	}
	for _, link := range links {
		if !f.repeats(link) {
			f.subfolders = append(f.subfolders, link)
			s.links[link] = true
		}
	}
	slices.SortFunc(f.names, compareNaturally)
	slices.SortFunc(f.subfolders, func(a, b string) int { return compareNaturally(a+"/", b+"/") })
	s.folders[dir] = f
	return f, nil
}

// linksIn counts the symbolic links in the path of a folder.
func (s *files) linksIn(dir string) (n int) {
	for ; dir != path.Dir(dir); dir = path.Dir(dir) {
		if s.links[dir] {
			n++
		}
	}
	return n
}

// repeats reports whether a symbolic link leads to one of the folder's subfolders, to the folder
// itself, or to a folder above it.
func (f *folder) repeats(link string) bool {
	target, err := fs.ReadLink(f.fsys, link)
	if err != nil || path.IsAbs(target) {
		return false
	}
	target = f.join(target)
	return slices.Contains(f.subfolders, target) || target == "." || path.Base(target) == ".." || strings.HasPrefix(f.dir+"/", target+"/")
}

// join returns the path of a name that is relative to the folder.
func (f *folder) join(name ...string) string { return path.Join(f.dir, path.Join(name...)) }

// has reports whether a path that is relative to the folder exists. Only the command line's file
// system can look above its root.
func (f *folder) has(name string) bool { return f.exists(f.join(name)) }

// children returns the subfolders that can be read.
func (f *folder) children() []*folder {
	var children []*folder
	for _, dir := range f.subfolders {
		if child, err := f.folder(dir); err == nil {
			children = append(children, child)
		}
	}
	return children
}

// tree returns the files in the folder and below it.
func (f *folder) tree() []string {
	names := slices.Clone(f.names)
	for _, child := range f.children() {
		names = append(names, child.tree()...)
	}
	return names
}

// candidates returns the files that a user may expect to run: SQL files, also compressed ones, and
// numbered programs in the folder, and SQL files one level below. The search stops there, because the
// folder may be the root of a large project.
func (f *folder) candidates() []string {
	names := slices.Concat(filter(f.names, sqlName), filter(f.names, compressedSQL), filter(f.names, numberedProgram))
	for _, child := range f.children() {
		names = append(names, filter(child.names, sqlName)...)
	}
	return names
}

// plainFiles returns the folder's SQL files without the down migrations.
func (f *folder) plainFiles() []string { return slices.DeleteFunc(filter(f.names, sqlName), isDown) }

// scripts returns the SQL files that a folder without a tool stands for, and their down migrations.
func (f *folder) scripts() []string {
	names := filter(f.names, sqlName)
	if len(f.plainFiles()) == 0 {
		for _, child := range f.children() {
			if !isDown(child.dir) {
				names = append(names, child.scripts()...)
			}
		}
	}
	return names
}

// inSubfolders returns the files with the given name in the subfolders.
func (f *folder) inSubfolders(base string) []string {
	var names []string
	for _, dir := range f.subfolders {
		if name := path.Join(dir, base); f.exists(name) {
			names = append(names, name)
		}
	}
	return names
}

// contains reports whether the text of one of the files matches.
func (s *files) contains(names []string, text *regexp.Regexp) bool {
	return slices.ContainsFunc(names, func(name string) bool { return text.MatchString(s.optional(name)) })
}
