// Package migrationwatch notices a client that applies migrations again. Package sqlfile loads them
// without filling the tool's table of versions, so an application that migrates at start-up fails with
// "already exists", or doubles its seed rows.
//
// A client is reported when it
//   - creates the table of versions of the files' tool;
//   - fails to create an object because the files have created it; or
//   - reads the table of versions, or creates and reads a table as any tool does, and then sends CREATE
//     TABLE IF NOT EXISTS for a table of the files.
//
// The package only reads statements, and never sends or changes one. Open watch.go first.
package migrationwatch
