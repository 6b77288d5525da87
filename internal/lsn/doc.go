// Package lsn reads PostgreSQL's positions in the write-ahead log. Open lsn.go.
package lsn
