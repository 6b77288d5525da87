package driver_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	linkTarget = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading    = regexp.MustCompile(`(?m)^#+ (.*)$`)
	unlinked   = regexp.MustCompile(`[^\p{L}\p{N}_\- ]`) // what GitHub leaves out of an anchor
)

// TestPageLinks checks that the links between the pages lead to a file and, where they
// name one, to a heading.
func TestPageLinks(t *testing.T) {
	for _, pattern := range []string{"../*.md", "../docs/*.md", "../docs/*/*.md", "../docs/internals/adr/*.md"} {
		pages, err := filepath.Glob(pattern)
		require.NoError(t, err)
		require.NotEmpty(t, pages)
		for _, page := range pages {
			for _, link := range linkTarget.FindAllStringSubmatch(readPage(t, page), -1) {
				if strings.Contains(link[1], "://") {
					continue
				}
				path, anchor, _ := strings.Cut(link[1], "#")
				target := page
				if path != "" {
					target = filepath.Join(filepath.Dir(page), path)
				}
				if _, err := os.Stat(target); !assert.NoError(t, err, page) || anchor == "" {
					continue
				}
				assert.Contains(t, anchors(readPage(t, target)), anchor, "%s links to %s", page, link[1])
			}
		}
	}
}

// anchors returns the names of a page's headings in links.
func anchors(page string) (out []string) {
	for _, h := range heading.FindAllStringSubmatch(page, -1) {
		out = append(out, strings.ReplaceAll(unlinked.ReplaceAllString(strings.ToLower(h[1]), ""), " ", "-"))
	}
	return out
}

var pageURL = regexp.MustCompile(`https://github.com/anywriter/anywriter/blob/main/([^#\s]+)#?(\S*)`)

// TestCommentsLinkToPages checks the links from doc comments to the manual.
func TestCommentsLinkToPages(t *testing.T) {
	links := 0
	for _, pattern := range []string{"../*/*.go", "../*/*/doc.go", "../*/*/*/doc.go"} {
		files, err := filepath.Glob(pattern)
		require.NoError(t, err)
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			for _, link := range pageURL.FindAllStringSubmatch(readPage(t, file), -1) {
				links++
				if assert.FileExists(t, "../"+link[1], file) && link[2] != "" {
					assert.Contains(t, anchors(readPage(t, "../"+link[1])), link[2], file)
				}
			}
		}
	}
	require.NotZero(t, links)
}
