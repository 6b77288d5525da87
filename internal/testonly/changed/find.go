package main

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/testonly/testsource"
)

// test is a top-level test in a folder of the repository.
type test struct {
	dir, name     string
	inVirtualTime bool
}

// changedTests compares the working tree with a commit.
func changedTests(commit string) (tests []test, _ error) {
	dirs, err := changedFolders(commit)
	if err != nil {
		return nil, err
	}
	fixtures, err := testsource.Read("internal/testonly/drivertest/*.go")
	if err != nil {
		return nil, err
	}
	clocks := []string{"virtualtime", "synctest"}
	clocks = append(clocks, fixtures.Qualified("drivertest", clocks...)...)
	for _, dir := range dirs {
		old, err := folderAt(commit, dir)
		if err != nil {
			return nil, err
		}
		current, err := testsource.Read(dir + "/*_test.go")
		if err != nil {
			return nil, err
		}
		inVirtualTime := current.Users(clocks...)
		for _, name := range current.ChangedTests(old) {
			tests = append(tests, test{dir, name, slices.Contains(inVirtualTime, name)})
		}
	}
	return tests, nil
}

// changedFolders returns the packages' folders that have a changed or untracked test file.
func changedFolders(commit string) (dirs []string, _ error) {
	changed, err := git("diff", "--name-only", "--no-renames", commit, "--")
	if err != nil {
		return nil, err
	}
	untracked, err := git("ls-files", "--others", "--exclude-standard")
	if err != nil {
		return nil, err
	}
	for _, file := range testFiles(slices.Concat(changed, untracked)) {
		dirs = append(dirs, path.Dir(file))
	}
	slices.Sort(dirs)
	return slices.Compact(dirs), nil
}

// folderAt returns a folder's tests as they are in a commit.
func folderAt(commit, dir string) (*testsource.Folder, error) {
	files, err := git("ls-tree", "--name-only", commit, dir+"/")
	if err != nil {
		return nil, err
	}
	return testsource.Parse(testFiles(files), func(file string) ([]byte, error) { return git("show", commit+":"+file) })
}

// testFiles returns the lines that name a test file which go test ./... would build.
func testFiles(lines []byte) []string {
	return slices.DeleteFunc(strings.Split(string(lines), "\n"), func(file string) bool {
		return !strings.HasSuffix(file, "_test.go") || strings.Contains("/"+file, "/testdata/")
	})
}

// moduleOf returns the folder of the module that contains dir, and the package as the go command names it there.
func moduleOf(dir string) (module, pkg string) {
	for module = dir; module != "."; module = path.Dir(module) {
		if _, err := os.Stat(module + "/go.mod"); err == nil {
			return module, "." + strings.TrimPrefix(dir, module)
		}
	}
	return ".", "./" + dir
}

func git(args ...string) ([]byte, error) {
	command := exec.Command("git", args...)
	command.Stderr = os.Stderr
	out, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("%v: %w", command, err)
	}
	return out, nil
}
