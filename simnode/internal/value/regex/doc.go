// Package regex matches PostgreSQL's advanced regular expressions, as section 9.7.3 of the
// manual describes them.
//
// They differ from Go's and Perl's in what they find: the earliest match, and of those the
// longest, or the shortest if the expression begins with a quantifier such as *?. What a
// part of the expression matches is decided after that, the first parts first.
//
// It owns the syntax (parser.go, escape.go, bracket.go), which becomes a tree (node.go),
// and the search (match.go, dissect.go). Package regexp finds the matches of expressions
// that it knows, which are nearly all (golang.go). github.com/dlclark/regexp2 can't do the rest, because
// it takes the first match too.
//
// Open regexp.go first.
package regex
