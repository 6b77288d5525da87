package main

import (
	"fmt"
	"log"
	"os"
)

func main() {
	log.SetFlags(0)
	args := os.Args[1:]
	lists, repeats := len(args) == 2 && args[0] == "list", len(args) == 3 && args[0] == "repeat"
	if !lists && !repeats {
		log.Fatal("usage: changed list COMMIT, or changed repeat COMMIT DURATIONS")
	}
	tests, err := changedTests(args[1])
	if err != nil {
		log.Fatal(err)
	}
	if lists {
		for _, t := range tests {
			module, pkg := moduleOf(t.dir)
			fmt.Println(module, pkg, t.name)
		}
		return
	}
	durations, err := os.ReadFile(args[2])
	if err != nil {
		log.Fatal(err)
	}
	if err := repeat(timed(tests, string(durations))); err != nil {
		log.Fatal(err)
	}
}
