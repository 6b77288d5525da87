package migration

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// Read returns the plan for the files that the patterns match. A pattern is a file, a glob or a
// folder; without patterns the root of fsys is read. The patterns run in the order given. A pattern
// that matches no SQL file is an error that wraps fs.ErrNotExist.
//
// toolName is one of ToolNames, or empty to recognise each folder's tool from its layout. A named
// tool applies to each pattern that has migrations of that tool, and there must be one. A file
// that a pattern names directly is always applied.
func Read(fsys fs.FS, toolName string, patterns ...string) (*Plan, error) {
	if fsys == nil {
		return nil, errors.New("the file system of the SQL files is nil")
	}
	named, err := toolByName(toolName)
	if err != nil {
		return nil, err
	}
	if len(patterns) == 0 {
		patterns = []string{"."}
	}
	r := reader{files: newFiles(fsys), named: named, current: cmp.Or(named, plain), applied: map[string]bool{}}
	err = r.readPatterns(patterns)
	if r.files.used.linkedFolders > maxLinkedFolders { // a search may have passed over the error
		err = errTooManyLinks
	}
	if errors.As(err, new(*noMatchError)) || errors.As(err, new(*formatError)) {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("%w; you can %s", err, RunTheTool(r.current.name))
	}
	r.listSkipped()
	for _, step := range r.plan.Steps {
		if step.refusal != "" {
			r.plan.Warnings = appendNew(r.plan.Warnings, step.refusal)
			r.plan.refused = append(r.plan.refused, step.File)
		} else if step.commitRefusal != "" {
			r.plan.Warnings = appendNew(r.plan.Warnings, step.commitRefusal)
		}
	}
	return &r.plan, nil
}

func (r *reader) readPatterns(patterns []string) error {
	for _, pattern := range patterns {
		before := r.matches
		r.files.pattern = path.Clean(pattern)
		if err := r.readPattern(r.files.pattern); err != nil {
			return err
		}
		if r.matches == before {
			return r.files.noMatch(pattern)
		}
	}
	if err := r.checkSubfolders(); err != nil {
		return err
	}
	if r.named != nil && !slices.Contains(r.plan.Tools, r.named.title()) {
		return fmt.Errorf("%s: no file has the name of a migration of %s, such as %s", strings.Join(patterns, ", "), r.named.name, r.named.example)
	}
	return nil
}

// reader builds a plan.
type reader struct {
	files *files
	named *tool // nil if tools are recognised from the layout
	// current is the tool of the files that are being read.
	current *tool
	plan    Plan

	applied map[string]bool
	// seen has the files that are skipped unless they are applied.
	seen []string
	// plainFolders has the folders whose SQL files were read without a tool and without their subfolders.
	plainFolders []*folder
	// matches counts the files that patterns have selected, including repeats.
	matches int
}

func (r *reader) readPattern(pattern string) error {
	info, err := fs.Stat(r.files.fsys, pattern)
	switch {
	case err != nil:
		return r.readGlob(pattern)
	case info.IsDir():
		return r.readFolder(pattern)
	}
	if r.named != nil {
		f, err := r.files.folder(migrationFolder(pattern))
		if err != nil {
			return err
		}
		// An error concerns the folder's other files, which the pattern doesn't ask for.
		if names, _ := r.named.migrations(f); slices.Contains(names, pattern) {
			return r.apply(r.named, f, pattern)
		}
	}
	return r.applyPlain(pattern)
}

// readFolder reads the migrations of a folder's tool. Without a tool it reads the folder's SQL
// files, or its subfolders if it has none: it may be the root of an embed.FS.
func (r *reader) readFolder(dir string) error {
	f, err := r.files.folder(dir)
	if err != nil {
		return err
	}
	r.seen = append(r.seen, f.candidates()...)
	if done, err := r.readWithTool(f, func(string) bool { return true }); done || err != nil {
		return err
	}
	if names := f.plainFiles(); len(names) > 0 {
		if up := len(filter(names, golangMigrateName)); r.named == nil && up > 0 && up < len(filter(names, versionedSQL)) {
			r.plan.Warnings = append(r.plan.Warnings, "sqlx applies numbered files beside *.up.sql, and golang-migrate skips them: "+nameTheTool)
		}
		r.plainFolders = append(r.plainFolders, f)
		return r.applyPlain(names...)
	}
	for _, sub := range f.subfolders {
		if isDown(sub) {
			continue
		}
		if err := r.readFolder(sub); err != nil {
			return err
		}
	}
	return nil
}

// readGlob reads what a glob matches. If the matches are migrations of a tool, the glob only
// filters them, and the tool orders them.
func (r *reader) readGlob(pattern string) error {
	found, err := fs.Glob(r.files.fsys, pattern)
	if err != nil {
		return fmt.Errorf("%q: %w", pattern, err)
	}
	slices.SortFunc(found, compareNaturally)
	selected := func(name string) bool { return matchesOrIsBelow(pattern, name) }
	hasTool := map[string]bool{}
	for _, name := range found {
		if isHidden(name) {
			continue
		}
		if isSQL(name) || compressedSQL.MatchString(name) {
			r.seen = append(r.seen, name)
		}
		dir := migrationFolder(name)
		if _, tried := hasTool[dir]; !tried {
			f, err := r.files.folder(dir)
			if err != nil {
				return err
			}
			if hasTool[dir], err = r.readWithTool(f, selected); err != nil {
				return err
			}
		}
		switch extension := path.Ext(name); {
		case hasTool[dir] || isDown(name):
		case r.files.isFolder(name):
			err = r.readFolder(name)
		case isSQL(name) || extension != "" && extension == path.Ext(pattern):
			err = r.applyPlain(name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readWithTool applies the selected migrations of a folder. It reports false if the folder has no
// tool, or if none of the tool's migrations is selected.
func (r *reader) readWithTool(f *folder, selected func(name string) bool) (bool, error) {
	t := r.named
	if t == plain {
		return false, nil
	}
	if t == nil || !t.hasMigrations(f) {
		var err error
		if t, err = detect(f); t == nil {
			return false, err
		}
	}
	r.current = t
	for _, name := range t.codeMigrations(f) {
		// A glob such as *.sql means all migrations, so it must not hide those in other languages.
		if selected(name) || selected(strings.TrimSuffix(name, path.Ext(name))+".sql") || path.Dir(name) != f.dir {
			return false, fmt.Errorf("%s: this migration of %s is a program, and only SQL can be loaded", name, t.name)
		}
	}
	all, err := t.migrations(f)
	if err != nil {
		return false, err
	}
	names := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return !selected(name) })
	if len(names) == 0 {
		return false, nil
	}
	if t != r.named {
		if t, err = t.checkGuess(f, all, selected); t == nil {
			return false, err
		}
	}
	r.seen = append(r.seen, slices.DeleteFunc(f.tree(), func(name string) bool { return !isSQL(name) || !selected(name) })...)
	return true, r.apply(t, f, names...)
}

// apply adds the steps of a tool's migrations. A name may be repeated, as Flyway's callbacks are.
func (r *reader) apply(t *tool, f *folder, names ...string) error {
	r.current = t
	if err := t.config.check(f, t.name); err != nil {
		return err
	}
	for _, warning := range f.warnings {
		r.plan.Warnings = appendNew(r.plan.Warnings, warning)
	}
	r.matches += len(names)
	r.plan.Tools = appendNew(r.plan.Tools, t.title())
	names = slices.DeleteFunc(names, func(name string) bool { return r.applied[name] })
	if t.reset != nil {
		f.session = splitter{}
	}
	var all []Step
	for _, name := range names {
		steps, err := t.steps(f, name)
		if err == nil && r.named != plain {
			err = r.checkFile(t, f, name, steps)
		}
		if err != nil {
			return err
		}
		all = append(all, steps...)
		if !r.applied[name] {
			r.applied[name] = true
			r.plan.Applied = append(r.plan.Applied, name)
		}
	}
	if t.oneTransaction {
		shareTransaction(all)
	}
	if len(all) > 0 {
		versions := t.versionTable(f)
		if versions.Name != "" {
			r.plan.VersionTables = appendNew(r.plan.VersionTables, versions)
		}
		// RESET returns to the defaults that the session began with, which an earlier pattern may have changed since.
		all[0].NewSession = all[0].NewSession || t.reset != nil
		if t.prepareFirst != nil && !f.prepared {
			all[0].Prepare, f.prepared = t.prepareFirst(f), true
		}
		if t.createsVersionSchema && versions.loaderCreatesSchema(t.versions, all) {
			all[0].Prepare = append(all[0].Prepare, createSchemas(versions.Schema)...)
		}
		all[0].Prepare = append(all[0].Prepare, versions.commands(t.versions.columns, all)...)
	}
	r.plan.Steps = append(r.plan.Steps, all...)
	return nil
}

// checkFile returns an error if a file seems to be written for other rules than the tool's.
func (r *reader) checkFile(t *tool, f *folder, name string, steps []Step) error {
	isGuess := t == plain || t.weakLayout
	for _, step := range steps {
		if err := t.checkDownPart(step, f.optional(name), !isGuess); err != nil {
			return err
		}
	}
	return checkLiquibase(f, name)
}

// applyPlain adds files whose folder has no tool. A file with a tool's markers is still read by
// that tool's rules, so that its down part never runs.
func (r *reader) applyPlain(names ...string) error {
	for _, name := range names {
		f, err := r.files.folder(path.Dir(name))
		if err != nil {
			f = r.files.emptyFolder(path.Dir(name)) // a file may be readable in a folder that isn't
		}
		t := plain
		if marked := r.files.markedTools(name); len(marked) > 0 && (r.named != plain || !marked[0].weakSignature) {
			t = marked[0]
		} else if hasDirection(name, "up") {
			t = upFiles
		}
		if r.named == plain {
			r.plan.Tools = appendNew(r.plan.Tools, plain.title())
		}
		first := len(r.plan.Steps)
		if err := r.apply(t, f, name); err != nil {
			return err
		}
		if r.named == nil && t == plain && len(r.plan.Warnings) == 0 && len(r.plan.Steps) > first {
			if warning := plainFileWarning(r.plan.Steps[first]); warning != "" {
				r.plan.Warnings = append(r.plan.Warnings, warning)
			}
		}
	}
	return nil
}

// plainFileWarning describes a sign that a file isn't meant to run as a plain script, or returns "".
func plainFileWarning(step Step) string {
	if possibleDownFile.MatchString(step.File) {
		return step.File + " was applied, although its name suggests a down migration: select the files with a glob"
	}
	for _, st := range step.Statements {
		if st.BeginsTransaction() {
			break
		}
		if command := transactionSetting(st); command != "" {
			return fmt.Sprintf("%s at %s:%d has no effect outside a transaction: %s", command, st.File, st.Line, nameTheTool)
		}
	}
	return ""
}

var createsTable = re(`(?i)\bcreate\s+(unlogged\s+)?table\b`)

// checkSubfolders looks for migrations that plain files have hidden, as db/seeds.sql hides
// db/migrations. That is an error, unless the files create tables: they may be the whole schema.
func (r *reader) checkSubfolders() error {
	if r.named == plain {
		return nil
	}
	for _, f := range r.plainFolders {
		for _, child := range f.children() {
			if !holdsMigrations(child) {
				continue
			}
			names := filter(child.tree(), sqlName)
			if len(names) == 0 || slices.ContainsFunc(names, func(name string) bool { return r.applied[name] }) {
				continue
			}
			if !f.contains(slices.DeleteFunc(f.plainFiles(), isSeed), createsTable) {
				return fmt.Errorf("%s: the folder's own SQL files would run, and the migrations in its subfolder %s wouldn't; "+
					"give that subfolder, and each other file that you need", f.dir, child.dir)
			}
			r.seen = append(r.seen, names...)
			r.plan.Warnings = appendNew(r.plan.Warnings, "the subfolder "+child.dir+" has migrations, which were skipped")
		}
	}
	return nil
}

// listSkipped lists the files that were seen and not applied.
func (r *reader) listSkipped() {
	slices.SortFunc(r.seen, compareNaturally)
	for _, name := range slices.Compact(r.seen) {
		switch {
		case r.applied[name] || r.files.included[name]:
		case isDown(name) || toolsDownFile.MatchString(name):
			r.plan.DownMigrations++
		default:
			r.plan.Skipped = append(r.plan.Skipped, name)
		}
	}
	if names := filter(r.plan.Skipped, compressedSQL); len(names) > 0 {
		r.plan.Warnings = append(r.plan.Warnings, names[0]+" is compressed, and was skipped; decompress it to load it")
	}
}

// migrationFolder returns the folder that a tool would be given to find a migration.
func migrationFolder(name string) string {
	if base := path.Base(name); base == "up.sql" || base == "down.sql" || base == "migration.sql" {
		return path.Dir(path.Dir(name))
	}
	return path.Dir(name)
}

// matchesOrIsBelow reports whether a glob matches a file or one of the folders above it.
func matchesOrIsBelow(pattern, name string) bool {
	for ; name != path.Dir(name); name = path.Dir(name) {
		if ok, _ := path.Match(pattern, name); ok {
			return true
		}
	}
	return false
}

func appendNew[T comparable](list []T, s T) []T {
	if slices.Contains(list, s) {
		return list
	}
	return append(list, s)
}
