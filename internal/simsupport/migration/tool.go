package migration

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// tool is the rules of one migration tool. Patterns for files match the last element of a path.
// Patterns for markers match a comment line without the space around it. Each field may be zero.
type tool struct {
	name string
	// example is the name of a migration, for error messages.
	example string
	// command applies the migrations, given the project's configuration.
	command  string
	versions tableSpec
	// createsVersionSchema is true if the tool creates the schema of that table before the first migration.
	createsVersionSchema bool
	config               *configSpec

	// signature matches a marker by which a file shows its tool.
	signature *regexp.Regexp
	// weakSignature is true if the projects of other tools write the same comment.
	weakSignature bool
	// layout reports whether a folder belongs to the tool, whatever markers its files have.
	layout func(*folder) bool
	// weakLayout is true if layout goes by the SQL in the files, which plain scripts may have too.
	weakLayout bool
	// confirmed reports whether the folder's path or the project's configuration shows the tool.
	confirmed func(*folder) bool

	// files matches the migrations, and order sorts them.
	files *regexp.Regexp
	order func(a, b string) int
	// uniqueVersions is true if the tool rejects two migrations with the same number.
	uniqueVersions bool
	// list replaces files and order. It returns the migrations in order.
	list func(*folder) ([]string, error)
	// omits matches the tool's own files that list may leave out, such as those before a baseline.
	omits *regexp.Regexp
	// programs returns the migrations that aren't SQL.
	programs func(*folder) []string

	// up and down match the markers that begin the parts of a file.
	up, down *regexp.Regexp
	// markerPrefix selects the comments that must match validMarker.
	markerPrefix, validMarker *regexp.Regexp
	// skipsPreamble matches the files in which the text before the first up marker is ignored.
	skipsPreamble *regexp.Regexp
	// boundary matches a marker that ends a statement.
	boundary *regexp.Regexp
	// split cuts a part of a file at the tool's own delimiter. The pieces add up to the part's lines.
	split func(part string) []string
	// expand evaluates the tool's templates and escapes.
	expand func(f *folder, name, text string) (string, error)
	// placeholder returns the pattern of the variables that need a value after expand, or nil.
	placeholder func(f *folder, name string) *regexp.Regexp

	// transaction is true if a migration runs in a transaction. A file opts out with a marker that
	// matches noTransaction, or with a setting that optsOut finds.
	transaction   bool
	noTransaction *regexp.Regexp
	optsOut       func(f *folder, name string) (bool, error)
	// oneTransaction is true if all migrations share that transaction.
	oneTransaction bool
	// wraps says when the tool is known to use a transaction even for a statement that can't run in one.
	wraps wrapping
	// needsOpenTransaction is true if the tool fails unless its transaction is still open at the end of a file, as
	// the driver lib/pq does.
	needsOpenTransaction bool
	// sends says which statements the tool sends as one query.
	sends querying
	// optOutAdvice tells a user how a file opts out.
	optOutAdvice string
	// transactionIf limits transactions to the files whose statements it accepts.
	transactionIf func([]Statement) bool
	// prepare returns the commands that the tool runs before each migration.
	prepare func(*folder) []string
	// prepareFirst replaces prepare for a folder's first migration.
	prepareFirst func(*folder) []string
	// reset has the commands that stand for the tool's cleanup between two migrations.
	reset []string
	// runsPsql is true if the tool starts psql for each file. The file has its own session and may include others.
	runsPsql bool
}

// wrapping says which files a tool runs in a transaction whatever their statements, unless they opt out.
type wrapping uint8

const (
	// wrapsUnknown is for a tool that looks at the statements, and for a layout that doesn't prove its tool.
	wrapsUnknown wrapping = iota
	wrapsAll
	// wrapsNone is for a tool that sends no BEGIN.
	wrapsNone
)

// querying is how a tool cuts a file into queries. PostgreSQL runs a query of several statements in a
// transaction, even after a COMMIT in it.
type querying uint8

const (
	// sendsStatements is one query for each statement. It is also for a tool that isn't known to do otherwise.
	sendsStatements querying = iota
	// sendsLines ends a query at a line that ends with a semicolon, except in a block between two boundary markers.
	sendsLines
	// sendsBlocks is sendsPieces for a file that chooses a delimiter, and sendsStatements for others.
	sendsBlocks
	// sendsPieces is one query for each result of the tool's split.
	sendsPieces
	// sendsSections is one query for each up part of a file.
	sendsSections
	// sendsSectionsInTransaction is sendsSections, but sendsStatements for a file that has opted out of the transaction.
	sendsSectionsInTransaction
)

// ToolNames returns the names that Read accepts, in alphabetical order. The name "plain" turns off
// the recognition of layouts.
func ToolNames() []string {
	names := []string{plain.name}
	for _, t := range tools {
		if t.example != "" {
			names = append(names, strings.ToLower(t.name))
		}
	}
	slices.Sort(names)
	return names
}

// toolByName returns nil for an empty name.
func toolByName(name string) (*tool, error) {
	if name == "" {
		return nil, nil
	}
	for _, t := range append([]*tool{plain}, tools...) {
		if t.example != "" && strings.EqualFold(t.name, name) {
			return t, nil
		}
	}
	return nil, fmt.Errorf("unknown migration tool %q; the tools are %s", name, strings.Join(ToolNames(), ", "))
}

// title returns the tool's name for the summary.
func (t *tool) title() string {
	if t.name == plain.name {
		return "plain SQL"
	}
	return t.name
}

// migrations returns the files of a folder that the tool applies, in its order.
func (t *tool) migrations(f *folder) ([]string, error) {
	if t.list != nil {
		return t.list(f)
	}
	if t.files == nil {
		return nil, nil
	}
	names := slices.DeleteFunc(filter(f.names, t.files), isDown)
	slices.SortFunc(names, t.order)
	if i := duplicateVersion(names); t.uniqueVersions && i >= 0 {
		return nil, sameVersionError(t.name, names[i], names[i+1])
	}
	return names, nil
}

func sameVersionError(toolName, a, b string) error {
	return fmt.Errorf("%s and %s have the same version, which %s rejects", a, b, toolName)
}

func (t *tool) codeMigrations(f *folder) []string {
	if t.programs == nil {
		return nil
	}
	return t.programs(f)
}

// hasMigrations reports whether the tool would find anything in a folder, even if only to reject it.
func (t *tool) hasMigrations(f *folder) bool {
	names, err := t.migrations(f)
	return err != nil || len(names) > 0 || len(t.codeMigrations(f)) > 0
}
