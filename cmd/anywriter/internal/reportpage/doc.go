// Package reportpage writes the report of an exploration as one HTML file.
//
// The file has no script and loads nothing. Every text of the explored program is escaped, and its
// control characters are shown as escapes. Open page.go first, then page.html.
package reportpage
