package main

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

func write(t *testing.T, file, text string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o755))
	require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
}

func TestChangesOfTheWorkingTree(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full) // needs git
	t.Chdir(t.TempDir())
	write(t, "internal/testonly/drivertest/a.go", "package drivertest\nfunc WithShared() { synctest.Test() }")
	write(t, "a/a_test.go", "package a\nfunc TestMoved() {}\nfunc TestEdited() {}")
	for _, args := range [][]string{
		{"init", "-q"}, {"add", "."}, {"-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "-q", "--no-gpg-sign", "-m", "base"},
	} {
		_, err := git(args...)
		require.NoError(t, err)
	}
	write(t, "a/a_test.go", "package a\nfunc TestEdited() { drivertest.WithShared() }")
	write(t, "a/b_test.go", "package a\nfunc TestMoved() {}")
	write(t, "a/testdata/c_test.go", "package c\nfunc TestSample() {}")
	write(t, "m/go.mod", "module m")
	write(t, "m/n/n_test.go", "package n\nfunc TestNew() {}")

	tests, err := changedTests("HEAD")
	require.NoError(t, err)
	assert.Equal(t, []test{{"a", "TestEdited", true}, {"m/n", "TestNew", false}}, tests)
	for dir, want := range map[string][2]string{"a": {".", "./a"}, "m": {"m", "."}, "m/n": {"m", "./n"}} {
		module, pkg := moduleOf(dir)
		assert.Equal(t, want, [2]string{module, pkg})
	}
}

func TestTestsShareTheBudget(t *testing.T) {
	tests := timed(
		[]test{{"a", "TestSlow", true}, {"a", "TestReal", false}, {"a", "TestUsual", true}, {"a", "TestFast", true}, {"b", "TestFast", true}},
		"   40.0 s  a TestSlow\n    1.0 s  a TestReal\n    2.0 s  a TestUsual\n    0.0 s  a TestFast\n")
	require.Len(t, tests, 3)
	assert.Equal(t, maxRuns, runsOf(tests, budget))
	assert.Equal(t, 15, runsOf(tests[1:], budget))
	assert.Equal(t, 1, runsOf(tests[1:], 3*time.Second))
	assert.Zero(t, runsOf(tests[2:], 30*time.Second))
}

func TestRepeatFindsARareFailure(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Chdir(t.TempDir())
	write(t, "go.mod", "module m")
	write(t, "m_test.go", "package m\nimport \"testing\"\nvar runs int\n"+
		"func TestSteady(t *testing.T) {}\nfunc TestRare(t *testing.T) { if runs++; runs == 20 { t.Fatal(`the 20th run`) } }")
	require.NoError(t, repeat([]timedTest{{test{".", "TestSteady", true}, shortest}}))
	err := repeat([]timedTest{{test{".", "TestRare", true}, shortest}})
	require.ErrorContains(t, err, "the 20th run")
	require.ErrorContains(t, err, "go test -C . -run '^TestRare$'")
}
