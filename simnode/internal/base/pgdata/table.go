package pgdata

import (
	"embed"
	"fmt"
	"strconv"
	"strings"
)

//go:embed data
var files embed.FS

// OID is PostgreSQL's object identifier.
type OID = uint32

// FirstInformationOID is below all that information_schema has, and above the types and
// functions of pg_catalog.
const FirstInformationOID OID = 13000

// line is one row of a table, its fields not read yet.
type line []string

// lines calls take with every row of a table. A file that is not as TestData writes it
// is a defect of ours.
func lines(name string, fields int, take func(line)) {
	text, err := files.ReadFile("data/" + name + ".tsv")
	if err != nil {
		panic(err)
	}
	for row := range strings.Lines(string(text)) {
		l := line(strings.Split(strings.TrimSuffix(row, "\n"), "\t"))
		if len(l) != fields {
			panic(fmt.Sprintf("pgdata: %s has a row of %d fields, want %d: %s", name, len(l), fields, row))
		}
		take(l)
	}
}

func (l line) oid(i int) OID { return parseOID(l[i]) }

func (l line) int(i int) int {
	n, err := strconv.Atoi(l[i])
	if err != nil {
		panic(err)
	}
	return n
}

func (l line) bool(i int) bool { return l[i] == "t" }

func (l line) letter(i int) byte {
	if l[i] == "" {
		return 0
	}
	return l[i][0]
}

// oids reads a list with spaces between.
func (l line) oids(i int) []OID {
	if l[i] == "" {
		return nil
	}
	words := strings.Split(l[i], " ")
	out := make([]OID, len(words))
	for n, w := range words {
		out[n] = parseOID(w)
	}
	return out
}

func (l line) words(i int) []string {
	if l[i] == "" {
		return nil
	}
	return strings.Split(l[i], ",")
}

func parseOID(s string) OID {
	n := OID(0)
	for i := range len(s) {
		n = n*10 + OID(s[i]-'0')
	}
	return n
}
