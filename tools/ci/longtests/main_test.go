package main

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestOnlyTestsThatShortChangesAreListed(t *testing.T) {
	root := fstest.MapFS{
		"sharedtest/shared.go": {Data: []byte(`package shared
import "testing"
func Cases() bool { return testing.Short() }
func (Suite) Verify() { Cases() }
func Fixed() {}`)},
		"a/a_test.go": {Data: []byte(`package a
import ("testing"; "pgregory.net/rapid"; other "sheaf/sharedtest")
var sample = func() bool { return recursive() }
func recursive() bool { return recursive() || testing.Short() }
func TestDirect() { testing.Short() }
func TestVariable() { sample() }
func TestProperty() { rapid.Check() }
func FuzzImported() { other.Cases() }
var suite other.Suite
func TestUnchanged() { other.Fixed(); product(); version.Short(); x.sample() }
func BenchmarkDirect() { testing.Short() }`)},
		"a/method_test.go":          {Data: []byte(`package a; func TestMethod() { suite.Verify() }`)},
		"a/a.go":                    {Data: []byte(`package a; func product() { key.Verify() }`)},
		"b/b_test.go":               {Data: []byte(`package b; import "sheaf/a"; func TestDirect() { sample(); a.New().Verify() }`)},
		"b/testdata/broken_test.go": {Data: []byte(`no Go`)},
		"c/c_test.go":               {Data: []byte(`package c; import "testing"; func TestMain() { testing.Short() }`)},
		"d/left_test.go":            {Data: []byte("//go:build !slim && !short\n\npackage d; func TestLeftOut() {}")},
		"d/kept_test.go":            {Data: []byte("//go:build !shorter\n\npackage d; func TestKept() {}")},
	}
	const want = "./a -run=^(FuzzImported|TestDirect|TestMethod|TestProperty|TestVariable)$\n./c -run=^(.*)$\n./d -run=^(TestLeftOut)$\n"
	var out strings.Builder
	if err := run(&out, root, shortReaders); err != nil || out.String() != want {
		t.Errorf("the run ends with %v and prints\n%s\nwant\n%s", err, &out, want)
	}
	root["b/broken_test.go"] = root["b/testdata/broken_test.go"]
	if err := run(&out, root, shortReaders); err == nil {
		t.Error("a file that cannot be parsed was ignored")
	}
}

func TestOnlyTestsThatReachTheManualAreListed(t *testing.T) {
	root := fstest.MapFS{
		"a/a_test.go": {Data: []byte(`package a
const page = "guide.md"
func follow() { read(page) }
func TestConstant() { follow() }
func TestFolder() { walk("..", "docs") }
func TestInstalled() { list("/usr/share/doc/sheaf") }
func TestInstalling() { run("sudo make install") }
// TestComment follows the README.
func TestComment() { read("sum.md5", "docsis") }`)},
	}
	const want = "./a -run=^(TestConstant|TestFolder|TestInstalled|TestInstalling)$\n"
	var out strings.Builder
	if err := run(&out, root, []symbol{manual}); err != nil || out.String() != want {
		t.Errorf("the run ends with %v and prints\n%s\nwant\n%s", err, &out, want)
	}
}
