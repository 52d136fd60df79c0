package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// A symbol is a function, method or variable of the package with an import path. A method's name begins with a dot,
// and stands for all methods with that name in the package and in those that it imports.
type symbol struct{ pkg, name string }

// manual stands for the pages. A declaration refers to it if one of its strings matches manualText.
var manual = symbol{name: "the manual"}

var manualText = regexp.MustCompile(`\bdocs\b|share/doc|\.md\b|README|make install`)

// shortTag stands for the build tag of `make test`. Every test of a file that the tag leaves out refers to it.
var shortTag = symbol{name: "the tag short"}

var leftOutByShort = regexp.MustCompile(`(?m)^//go:build .*!short\b`)

// A graph holds the references within a module, by their targets.
type graph struct {
	referrers map[symbol][]symbol
	importers map[string][]string
}

// testCode matches the files of tests and of the packages that help them. The product never reads -short, and its
// names would only add namesakes.
var testCode = regexp.MustCompile(`(_test|test/[^/]+|/testbed/.+)\.go$`)

// parseModule reads all test code below root, whatever its build constraints are.
func parseModule(root fs.FS) (graph, error) {
	g := graph{referrers: map[symbol][]symbol{}, importers: map[string][]string{}}
	return g, fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", "bin", "testdata"}, entry.Name()):
			return fs.SkipDir
		case !testCode.MatchString(name):
			return nil
		}
		text, err := fs.ReadFile(root, name)
		if err != nil {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		tests := g.addFile(path.Join(module, path.Dir(name)), file)
		if leftOutByShort.Match(text) {
			g.referrers[shortTag] = append(g.referrers[shortTag], tests...)
		}
		return nil
	})
}

// addFile records the references of a file, and returns its tests.
func (g graph) addFile(pkg string, file *ast.File) (tests []symbol) {
	imports := map[string]string{}
	for _, spec := range file.Imports {
		imported := strings.Trim(spec.Path.Value, `"`)
		name := path.Base(imported)
		if spec.Name != nil {
			name = spec.Name.Name
		}
		imports[name] = imported
		g.importers[imported] = append(g.importers[imported], pkg)
	}
	ast.Inspect(file, func(node ast.Node) bool {
		switch decl := node.(type) {
		case *ast.FuncDecl:
			name := decl.Name.Name
			if decl.Recv != nil {
				name = "." + name
			}
			g.addReferences(symbol{pkg, name}, decl, imports)
			if testName.MatchString(name) {
				tests = append(tests, symbol{pkg, name})
			}
		case *ast.ValueSpec:
			for _, name := range decl.Names {
				g.addReferences(symbol{pkg, name.Name}, decl, imports)
			}
		default:
			return true
		}
		return false
	})
	return tests
}

// addReferences records everything that a declaration may refer to. imports has the file's import paths by name.
func (g graph) addReferences(from symbol, decl ast.Node, imports map[string]string) {
	add := func(to symbol) { g.referrers[to] = append(g.referrers[to], from) }
	ast.Inspect(decl, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.BasicLit:
			if manualText.MatchString(n.Value) {
				add(manual)
			}
		case *ast.Ident:
			add(symbol{from.pkg, n.Name})
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok && imports[x.Name] != "" {
				add(symbol{imports[x.Name], n.Sel.Name})
			}
			add(symbol{from.pkg, "." + n.Sel.Name})
			g.addReferences(from, n.X, imports)
			return false
		}
		return true
	})
}

func (g graph) directDependents(target symbol) []symbol {
	all := slices.Clone(g.referrers[target])
	if strings.HasPrefix(target.name, ".") {
		for _, pkg := range g.importers[target.pkg] {
			all = append(all, g.referrers[symbol{pkg, target.name}]...)
		}
	}
	return all
}

// dependents returns the symbols that refer to one of the targets, directly or through other symbols.
func (g graph) dependents(targets []symbol) map[symbol]bool {
	found := map[symbol]bool{}
	for queue := slices.Clone(targets); len(queue) > 0; queue = queue[1:] {
		for _, s := range g.directDependents(queue[0]) {
			if !found[s] {
				found[s] = true
				queue = append(queue, s)
			}
		}
	}
	return found
}
