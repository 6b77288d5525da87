package main

import (
	"fmt"
	"log"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/tidy"
)

func main() {
	log.SetFlags(0)
	selectors := map[string]func([]*tidy.File) map[string][]string{
		"long": longTests, "skipped": skippedTests, "raced": racedTests, "goroutines": goroutineTests,
	}
	if len(os.Args) != 2 || selectors[os.Args[1]] == nil {
		log.Fatal("usage: list long|skipped|raced|goroutines")
	}
	files, err := tidy.Load(os.DirFS("."))
	if err != nil {
		log.Fatal(err)
	}
	tests := selectors[os.Args[1]](files)
	for _, dir := range slices.Sorted(maps.Keys(tests)) {
		fmt.Printf("./%s ^(%s)$\n", dir, strings.Join(tests[dir], "|"))
	}
}
