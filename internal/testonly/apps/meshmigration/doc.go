// Package meshmigration tests what docs/guides/one-writer.md tells a program that migrates a mesh at start-up, with
// goose and with GORM's AutoMigrate. It has only tests.
package meshmigration
