package migration

import (
	"fmt"
	"path"
	"slices"
)

// evidence is how surely a folder belongs to a tool. It limits the files that the tool may skip.
type evidence int

const (
	// weakEvidence is a comment or SQL that plain scripts have too. The tool may skip no file.
	weakEvidence evidence = iota
	// nameEvidence is the names of the migrations. They must outnumber the files that are skipped.
	nameEvidence
	// markerEvidence is a marker that only the tool has. It may skip what doesn't look like a migration.
	markerEvidence
	// projectEvidence is the folder's path or the project's configuration. The tool may skip any file.
	projectEvidence
)

func (t *tool) evidence(f *folder) evidence {
	switch {
	case t.confirmed != nil && t.confirmed(f):
		return projectEvidence
	case !t.weakSignature && t.markedFile(f) != "":
		return markerEvidence
	case !t.weakLayout && t.layout != nil && t.layout(f):
		return nameEvidence
	}
	return weakEvidence
}

// detect returns the first tool of the table that a folder fits, or nil.
func detect(f *folder) (*tool, error) {
	var found *tool
	for _, t := range tools {
		switch marked := t.markedFile(f); {
		case found == nil && (marked != "" || t.layout != nil && t.layout(f)):
			found = t
		case found != nil && marked != "" && !t.weakSignature:
			return nil, fmt.Errorf("%s has a marker of %s, but its folder has the layout of %s; %s", marked, t.name, found.name, nameTheTool)
		}
	}
	return found, nil
}

var migrationsFolder = re(`(?i)^(migrations?|migrate|evolutions)$`)

// holdsMigrations reports whether a folder has the usual name of migrations, or a tool's layout.
func holdsMigrations(f *folder) bool {
	if migrationsFolder.MatchString(path.Base(f.dir)) {
		return true
	}
	t, err := detect(f)
	return err != nil || t != nil && t.evidence(f) > weakEvidence
}

// markedFile returns the first migration in a folder that has the tool's signature, or "".
func (t *tool) markedFile(f *folder) string {
	if t.signature == nil {
		return ""
	}
	for _, name := range filter(f.names, t.files) {
		if !isDown(name) && slices.Contains(f.markedTools(name), t) {
			return name
		}
	}
	return ""
}

// checkGuess returns the rules for a folder in which detect has found the tool, or nil if the folder
// is to be read as plain SQL. It returns an error if the tool would skip a selected file and the
// evidence doesn't justify that. migrations has the files that the tool applies.
func (t *tool) checkGuess(f *folder, migrations []string, selected func(name string) bool) (*tool, error) {
	level := t.evidence(f)
	if level == projectEvidence {
		return t, nil
	}
	own := map[string]bool{}
	for _, name := range migrations {
		own[name] = true
	}
	var skipped []string
	for _, name := range f.scripts() {
		switch {
		case own[name] || isDown(name) || matches(t.omits, path.Base(name)):
			own[name] = true
		case selected(name):
			skipped = append(skipped, name)
		}
	}
	if level == weakEvidence {
		if len(skipped) > 0 {
			return nil, nil
		}
		cautious := *t
		if t.transactionIf == nil {
			cautious.transactionIf = toleratesTransaction
		}
		return &cautious, nil
	}
	doubtful := slices.DeleteFunc(slices.Clone(skipped), func(name string) bool { return !f.looksLikeMigration(name, own) })
	if skipped = slices.DeleteFunc(skipped, isSeed); level == nameEvidence && len(skipped) >= len(own) {
		doubtful = append(doubtful, skipped...)
	}
	if len(doubtful) > 0 {
		return nil, fmt.Errorf(`%s: the folder looks like one of %s, which would skip this file; %s, or name "plain" to apply every file`,
			doubtful[0], t.name, nameTheTool)
	}
	return t, nil
}

// looksLikeMigration reports whether a file has a number or a marker, or is in a numbered subfolder
// without any of the tool's own files.
func (f *folder) looksLikeMigration(name string, own map[string]bool) bool {
	if versioned.MatchString(path.Base(name)) || len(f.markedTools(name)) > 0 {
		return true
	}
	dir := path.Dir(name)
	return dir != f.dir && inNumberedFolder(name) && !own[path.Join(dir, "up.sql")] && !own[path.Join(dir, "migration.sql")]
}
