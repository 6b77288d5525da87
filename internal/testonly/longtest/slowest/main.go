package main

import (
	"errors"
	"flag"
	"log"
	"os"
)

func main() {
	log.SetFlags(0)
	verbose := flag.Bool("v", false, "also print the output of tests that pass")
	flag.Parse()
	if flag.NArg() != 1 {
		log.Fatal("usage: go test -json | slowest [-v] FILE")
	}
	durations, err := os.OpenFile(flag.Arg(0), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		log.Fatal(err)
	}
	t := &transcript{out: os.Stdout, durations: durations, verbose: *verbose}
	if err := errors.Join(t.read(os.Stdin), durations.Close()); err != nil {
		log.Fatal(err)
	}
}
