package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"regexp"
	"slices"
	"strings"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) < 3 {
		log.Fatal("usage: skipped PAGE EVENTS...")
	}
	runs := newHistory()
	for _, path := range os.Args[2:] {
		runs.add(read(path))
	}
	unexplained := runs.neverRun(acceptedMessages(string(read(os.Args[1]))))
	for _, line := range unexplained {
		fmt.Println(line)
	}
	if len(unexplained) > 0 {
		log.Fatalf("%d tests were only skipped: make them run, or say in %s what they lack", len(unexplained), os.Args[1])
	}
}

func read(path string) []byte {
	text, err := os.ReadFile(path)
	if err != nil {
		log.Fatal(err)
	}
	return text
}

var firstCell = regexp.MustCompile("(?m)^\\| `([^`]+)` \\|")

// acceptedMessages returns the texts of the page's table.
func acceptedMessages(page string) (messages []string) {
	_, section, _ := strings.Cut(page, "\n### Tests that CI skips\n")
	section, _, _ = strings.Cut(section, "\n#")
	for _, match := range firstCell.FindAllStringSubmatch(section, -1) {
		messages = append(messages, match[1])
	}
	return messages
}

// history records how tests have ended. Its keys are a package and a test's name.
type history struct {
	ran map[string]bool
	// skips has the messages of a test's skips.
	skips map[string][]string
}

func newHistory() history { return history{ran: map[string]bool{}, skips: map[string][]string{}} }

// add records the events of one go test command. It ignores other lines.
func (h history) add(events []byte) {
	lastMessage := map[string]string{}
	for line := range bytes.Lines(events) {
		var e struct{ Action, Package, Test, Output string }
		if json.Unmarshal(line, &e) != nil || e.Test == "" {
			continue
		}
		switch test, output := e.Package+" "+e.Test, strings.TrimSpace(e.Output); e.Action {
		case "output":
			if !strings.HasPrefix(output, "--- ") && !strings.HasPrefix(output, "=== ") {
				lastMessage[test] = output
			}
		case "skip":
			h.skips[test] = append(h.skips[test], lastMessage[test])
		case "pass", "fail":
			h.ran[test] = true
		}
	}
}

// neverRun describes each test that was only skipped, and never with an accepted message.
func (h history) neverRun(accepted []string) (lines []string) {
	for test, messages := range h.skips {
		all := strings.Join(slices.Compact(messages), "; ")
		isAccepted := slices.ContainsFunc(accepted, func(text string) bool { return strings.Contains(all, text) })
		if !h.ran[test] && !isAccepted {
			lines = append(lines, test+": "+all)
		}
	}
	slices.Sort(lines)
	return lines
}
