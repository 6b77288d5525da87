package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/tidy"
)

const importLongtest = `import "` + tidy.Module + `/internal/longtest"` + "\n"

func parse(t *testing.T, sources map[string]string) []*tidy.File {
	t.Helper()
	var files []*tidy.File
	for path, source := range sources {
		file, err := tidy.Parse(path, []byte(source))
		require.NoError(t, err)
		files = append(files, file)
	}
	return files
}

func TestLongTests(t *testing.T) {
	files := parse(t, map[string]string{
		"internal/longtest/long.go": `package longtest
			import "testing"
			var long = flag.Bool("long", false, "")
			const Race = false
			func On() bool { return *long }
			func Quick(t testing.TB) bool { return !On() }
			func Skip(t testing.TB) { if !On() { t.Skip() } }`,
		"fixture/fixture.go": "package fixture\n" + importLongtest + `
			func Seeds() bool { return longtest.On() }
			func (Bank) Rounds() bool { return longtest.On() }
			func Open() {}`,
		"p/helpers_test.go": "package p\n" + importLongtest + `import f "` + tidy.Module + `/fixture"
			var thorough = func() bool { return longtest.On() }
			func helper() { thorough() }
			func TestDirect(t *testing.T) { longtest.Skip(t) }
			func TestSubtest(t *testing.T) { t.Run("", func(t *testing.T) { longtest.Skip(t) }) }
			func TestFixture(t *testing.T) { f.Seeds() }
			func TestOtherFixture(t *testing.T) { f.Open() }
			func TestQuick(t *testing.T) { longtest.Quick(t) }
			func TestRaceOnly(t *testing.T) { if longtest.Race { t.Skip() } }
			func BenchmarkLong(b *testing.B) { longtest.Skip(b) }`,
		"p/p_test.go": `package p
			func FuzzHelper(f *testing.F) { helper() }
			func TestMethod(t *testing.T) { bank().Rounds() }
			func TestShort(t *testing.T) {}`,
		"q/q_test.go": "package q\n" + importLongtest + `
			func TestMain(m *testing.M) { longtest.On() }
			func TestAfterMain(t *testing.T) {}`,
		"r/r_test.go": "package r\nfunc helper() {}\nfunc TestSameName(t *testing.T) { helper() }",
	})
	require.Equal(t, map[string][]string{
		"p": {"FuzzHelper", "TestDirect", "TestFixture", "TestMethod", "TestSubtest"},
		"q": {"TestAfterMain"},
	}, longTests(files))
	require.Equal(t, map[string][]string{"p": {"TestDirect", "TestSubtest"}}, skippedTests(files))
}

func TestGoroutineTests(t *testing.T) {
	files := parse(t, map[string]string{
		"p/p.go":       "package p\nfunc Start() { go serve() }",
		"p/fixture.go": "package p\nimport \"testing\"\nfunc Background(t *testing.T) { go serve() }",
		"p/p_test.go": "package p\n" + importLongtest + `
			func TestLong(t *testing.T) { longtest.Skip(t); go Start() }
			func TestRaced(t *testing.T) { longtest.SkipUnlessRace(t); Start() }
			func TestStatement(t *testing.T) { go Start() }
			func TestWaitGroup(t *testing.T) { wg.Go(Start) }
			func TestFixture(t *testing.T) { Background(t) }
			func TestSequential(t *testing.T) { Start() }`,
	})
	require.Equal(t, map[string][]string{"p": {"TestRaced", "TestStatement", "TestWaitGroup"}}, goroutineTests(files))
	require.Equal(t, map[string][]string{"p": {"TestRaced"}}, racedTests(files))
}
