// Package diskcache keeps the results of slow builds in a folder that processes share.
//
// It owns the files: their names, their checksums and expiry, the locks by which processes that start together
// build a result once, and the bound on the folder's size. It never reports a failure of the folder, which only
// costs a build. The caller decides what a key must cover.
//
// Open folder.go.
package diskcache
