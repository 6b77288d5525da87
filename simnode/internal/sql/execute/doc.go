// Package execute is the stage that runs statements: queries and changes of rows (dml) with their
// expressions and row sources (eval), definitions (define), the routines of users, cursors
// and COPY.
//
// It imports query and the wings below it.
package execute
