package main

import (
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
)

func main() {
	log.SetFlags(0)
	skip := flag.String("skip", "", "the `names` of tests to leave out, separated by commas")
	flag.Parse()
	if flag.NArg() < 4 {
		log.Fatal("usage: compat [-skip NAMES] RELEASE LIST CHANGELOG PACKAGE_DIRECTORY...")
	}
	release, listPath, dirs := flag.Arg(0), flag.Arg(1), flag.Args()[3:]
	list, listErr := os.ReadFile(listPath)
	changelog, changelogErr := os.ReadFile(flag.Arg(2))
	if err := errors.Join(listErr, changelogErr); err != nil {
		log.Fatal(err)
	}
	exceptions, err := parseList(string(list), release)
	if err != nil {
		log.Fatalf("%s: %v", listPath, err)
	}
	results, err := testPackages(dirs, strings.Split(*skip, ","), exceptions)
	if err != nil {
		log.Fatal(err)
	}
	problems := judge(results, exceptions, string(changelog))
	for _, problem := range problems {
		fmt.Println(problem)
	}
	fmt.Printf("%d tests and subtests of %s, %d exceptions, %d problems\n", len(results), release, len(exceptions), len(problems))
	if len(problems) > 0 {
		log.Fatalf("fix the code, or announce the change and update %s", listPath)
	}
}

// status is how a test has ended.
type status uint8

const (
	unknown status = iota
	passed
	skipped
	failed
	notCompiled
)

// result describes a test or a subtest.
type result struct {
	status status
	// output is what the test has printed, or else the compiler's errors.
	output string
}

// testID names a test by its package's directory, and by its name as in the output of go test.
type testID struct{ dir, name string }

func (id testID) String() string { return id.dir + " " + id.name }

// testPackages builds one package after the other, because they share fixtures. Each runs as soon as it is built.
func testPackages(dirs, skip []string, exceptions []exception) (map[testID]result, error) {
	var b builder
	var running sync.WaitGroup
	programs, errs := make([]*program, len(dirs)), make([]error, len(dirs))
	for i, dir := range dirs {
		if programs[i], errs[i] = b.build(dir); errs[i] == nil {
			running.Go(func() { // ends with the package's tests
				if errs[i] = programs[i].runAll(skip); errs[i] == nil {
					errs[i] = programs[i].provokeFailures(exceptions)
				}
			})
		}
	}
	running.Wait()
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	results := make(map[testID]result)
	for _, p := range programs {
		for name, r := range p.results {
			results[testID{p.dir, name}] = r
		}
	}
	return results, nil
}
