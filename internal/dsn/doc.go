// Package dsn turns a data source name into one connection configuration per
// node and the driver's own settings.
//
// It reads the forms of the name (one URL or keyword/value string with a list of
// hosts, several of them separated by ";") into pairs of a key and a value, refuses
// what can't be meant (misplaced.go), translates the keys of other tools (foreign.go)
// and adds what the environment and libpq's files say (complete.go). pgx gets the pairs
// of one host at a time and knows the rest. The table of our own keys is in keys.go and
// balance.go; reload.go reads the files again for each login. The package never dials or resolves a
// name, and no error shows text of the name but names of keys and services. Open parse.go first.
// difference.go finds the differences between the names of a list that cause a warning.
// template.go, routing.go and poolfields.go apply the changes that a program makes in a configuration of pgxpool.
package dsn
