package compat

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"iter"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"

	_ "sheaf/internal/testbed/testenv"
)

// One of these starts every name in a merged package. Only the first makes a name exported, and apidiff lets any other
// type change its name.
const publicPrefix, privatePrefix = "API/", "private/"

var listedPackage = regexp.MustCompile(`(?m)^//   - \[(sheaf/\S+)\]`)

// listedPackages returns the import paths that a build's doc.go lists for other programs.
func (b *build) listedPackages(t *testing.T) (paths []string) {
	for _, m := range listedPackage.FindAllStringSubmatch(readFile(t, filepath.Join(b.source, "doc.go")), -1) {
		paths = append(paths, m[1])
	}
	if len(paths) == 0 {
		t.Fatalf("the doc.go of %s lists no package", b.source)
	}
	return paths
}

// loadObjects returns the package-level objects of the listed packages, and of those in the module that they import.
func (b *build) loadObjects(t *testing.T) (objects []types.Object) {
	const ownPackages = `{{if and .Module .Module.Main}}{{.ImportPath}}{{end}}`
	paths := strings.Fields(b.goList(t, append([]string{"-deps", "-f", ownPackages}, b.listedPackages(t)...)...))
	exports := map[string]string{}
	for line := range strings.Lines(b.goList(t, append([]string{"-export", "-f", "{{.ImportPath}} {{.Export}}"}, paths...)...)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[path] = file
	}
	imports := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	for _, path := range paths {
		pkg, err := imports.Import(path)
		must(t, err)
		for _, name := range pkg.Scope().Names() {
			objects = append(objects, pkg.Scope().Lookup(name))
		}
	}
	return objects
}

// isImportable reports whether another module can name an object.
func isImportable(o types.Object) bool {
	return o.Exported() && !strings.Contains(o.Pkg().Path()+"/", "/internal/")
}

// loadAPI returns all of those objects that another module can name.
func (b *build) loadAPI(t *testing.T) *types.Package { return merge(b.loadObjects(t), isImportable) }

// loadPromisedAPI returns the packages that a build's doc.go lists, and the types that they mention with their constants.
func (b *build) loadPromisedAPI(t *testing.T) *types.Package {
	listed := b.listedPackages(t)
	isListed := func(o types.Object) bool { return slices.Contains(listed, o.Pkg().Path()) }
	objects, mentioned := b.loadObjects(t), typeSet{}
	for _, o := range objects {
		if o.Exported() && isListed(o) {
			mentioned.add(o.Type())
		}
	}

	promised := map[types.Object]bool{}
	for _, o := range objects {
		_, isType := o.(*types.TypeName)
		_, isConst := o.(*types.Const)
		_, isBasic := o.Type().(*types.Basic)
		isMentioned := (isType || isConst) && !isBasic && mentioned[o.Type()]
		promised[o] = isImportable(o) && (isListed(o) || isMentioned)
	}
	return merge(objects, func(o types.Object) bool { return promised[o] })
}

// A typeSet holds types, and all that they mention outside their private members.
type typeSet map[types.Type]bool

func (s typeSet) add(typ types.Type) {
	if s[typ] {
		return
	}
	s[typ] = true

	switch typ := typ.(type) {
	case *types.Alias:
		s.add(typ.Rhs())
	case *types.Named:
		s.add(typ.Origin())
		s.add(typ.Underlying())
		for argument := range typ.TypeArgs().Types() {
			s.add(argument)
		}
		s.addMethods(typ.Methods())
	case *types.Interface:
		s.addMethods(typ.Methods())
	case *types.Struct:
		for field := range typ.Fields() {
			if field.Exported() || field.Embedded() {
				s.add(field.Type())
			}
		}
	case *types.Signature:
		s.add(typ.Params())
		s.add(typ.Results())
	case *types.Tuple:
		for v := range typ.Variables() {
			s.add(v.Type())
		}
	case *types.Map:
		s.add(typ.Key())
		s.add(typ.Elem())
	case interface{ Elem() types.Type }:
		s.add(typ.Elem())
	}
}

func (s typeSet) addMethods(methods iter.Seq[*types.Func]) {
	for method := range methods {
		if method.Exported() {
			s.add(method.Type())
		}
	}
}

// merge puts the public objects of a module into one package, with names like "API/engine.Config".
//
// apidiff compares the fields and methods of a type only if it is declared in the package being
// compared. It would report a type that moved behind an alias as changed, without looking inside.
// Once all the module's types belong to one package, apidiff treats such a move as a rename.
func merge(objects []types.Object, isPublic func(types.Object) bool) *types.Package {
	merged := types.NewPackage("merged", "merged")
	for _, object := range objects {
		path := object.Pkg().Path()
		public := isPublic(object)
		prefix := privatePrefix
		if public {
			prefix = publicPrefix
		}
		name := prefix + strings.TrimPrefix(path, "sheaf/") + "." + object.Name()
		switch o := object.(type) {
		case *types.TypeName: // The type points back to this object, so it is changed in place.
			*o = *types.NewTypeName(o.Pos(), merged, name, o.Type())
		case *types.Func:
			object = types.NewFunc(o.Pos(), merged, name, o.Signature())
		case *types.Var:
			object = types.NewVar(o.Pos(), merged, name, o.Type())
		case *types.Const:
			object = types.NewConst(o.Pos(), merged, name, o.Type(), o.Val())
		}
		if public {
			merged.Scope().Insert(object)
		}
	}
	return merged
}

// matchAliases prepares the types that are defined in one version and aliases in the other, of a
// type literal or of another module's type. apidiff would report each of them, and each of their
// uses, as changed. Such an alias is given a defined type, so that its contents are compared.
func matchAliases(before, after *types.Package) {
	isDefined := func(o types.Object) bool {
		named, ok := types.Unalias(o.Type()).(*types.Named)
		return ok && (named.Obj().Pkg() == before || named.Obj().Pkg() == after)
	}
	for _, name := range before.Scope().Names() {
		old, _ := before.Scope().Lookup(name).(*types.TypeName)
		next, _ := after.Scope().Lookup(name).(*types.TypeName)
		switch {
		case old == nil || next == nil || isDefined(old) == isDefined(next):
		case isDefined(old):
			define(next)
		default:
			// Only values of a type literal can be assigned to a defined type without a conversion.
			switch types.Unalias(old.Type()).(type) {
			case *types.Basic, *types.Named:
			default:
				define(old)
			}
		}
	}
}

// define makes an alias denote a new type with the same contents and methods.
func define(o *types.TypeName) {
	alias, ok := o.Type().(*types.Alias)
	if !ok {
		return
	}
	var methods []*types.Func
	if named, ok := types.Unalias(alias).(*types.Named); ok {
		methods = slices.Collect(named.Methods())
	}
	*alias = *types.NewAlias(o, types.NewNamed(types.NewTypeName(o.Pos(), o.Pkg(), o.Name(), nil), alias.Underlying(), methods))
}

// methodPackage matches the package path that apidiff repeats before a method's receiver.
var methodPackage = regexp.MustCompile(`^sheaf[\w/]*\.`)

// checkAPI reports what the next build breaks of the API that the old one has promised.
func checkAPI(t *testing.T, old, next *build) (breaks []string) {
	tidy := strings.NewReplacer("merged.", "", publicPrefix, "", privatePrefix, "", " from ", detail+"from ")
	before, after := old.loadPromisedAPI(t), next.loadAPI(t)
	matchAliases(before, after)
	for _, c := range apidiff.Changes(before, after).Changes {
		if !c.Compatible {
			breaks = append(breaks, tidy.Replace(methodPackage.ReplaceAllString(c.Message, "")))
		}
	}
	return breaks
}

// docListing returns a doc.go that lists some packages for other programs.
func docListing(dirs ...string) string {
	return "// Package sheaf has these packages:\n//\n//   - [sheaf/" + strings.Join(dirs, "]\n//   - [sheaf/") + "]\npackage sheaf\n"
}

func TestOnlyThePromisedAPIMustStay(t *testing.T) {
	const source = `package listed; import "sheaf/part"; type T struct{ A map[int][]*part.Field; b part.Private }; func Gone() {}
		---
		package part; type (Field struct{ Count int "json:\"count\"" }; Kind int; Private struct{ Size int "json:\"size\"" })
		func (Field) Kind() Kind { return 0 }; const (First Kind = 1; Limit = 7); func Helper() {}`
	module := func(source string) *build {
		dir := t.TempDir()
		listed, part, _ := strings.Cut(source, "---")
		writeFile(t, dir, "go.mod", "module sheaf\ngo 1.27\n")
		writeFile(t, dir, "doc.go", docListing("listed"))
		writeFile(t, dir, "listed/l.go", listed)
		writeFile(t, dir, "part/p.go", part)
		return &build{source: dir}
	}
	old := module(source)
	for _, tt := range []struct{ from, to, want string }{
		{"Gone", "Other", "listed.Gone: removed"},
		{"Field", "Other", "part.Field: removed"},
		{"Count", "Other", "Count: removed"},
		{"count", "other", "json:count"},
		{"First", "Other", "part.First: removed"},
		{"Private", "Other", ""},
		{"size", "other", ""},
		{"Limit", "Other", ""},
		{"Helper", "Other", ""},
	} {
		next := module(strings.ReplaceAll(source, tt.from, tt.to))
		got := strings.Join(append(checkAPI(t, old, next), checkFields(t, old, next)...), "\n")
		if !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%s to %s: got %q, want %q", tt.from, tt.to, got, tt.want)
		}
	}
}

func TestAPIFollowsAliases(t *testing.T) {
	const declaration = "type T struct{ A int; B inner }\ntype inner struct{ C int }\nfunc (*T) M(int) {}\n"
	module := func(public, internal string) *build {
		dir := t.TempDir()
		writeFile(t, dir, "go.mod", "module sheaf\ngo 1.27\n")
		writeFile(t, dir, "doc.go", docListing("p", "user"))
		writeFile(t, dir, "p/p.go", "package p\n"+public)
		writeFile(t, dir, "p/internal/q/q.go", "package q\n"+strings.ReplaceAll(internal, "T", "Renamed"))
		writeFile(t, dir, "user/user.go", "package user\nimport \"sheaf/p\"\nfunc F(p.T) {}")
		return &build{source: dir}
	}
	const alias = "import \"sheaf/p/internal/q\"\ntype T = q.Renamed"
	declared, aliased := module(declaration, "func Private() {}"), module(alias, declaration)
	for _, tt := range []struct{ from, to, want string }{
		{"A int", "A, Added int", ""},
		{"A int;", "", ".A: removed"},
		{"C int", "C string", ".C: changed"},
		{"M(int)", "m(int)", ".M: removed"},
		{"M(int)", "M(string)", ".M: changed"},
		{"A int", "A int; f func()", "comparable"},
	} {
		next := module(alias, strings.Replace(declaration, tt.from, tt.to, 1))
		for _, old := range []*build{declared, aliased} {
			got := strings.Join(checkAPI(t, old, next), "\n")
			if !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
				t.Errorf("%s to %s: got %q, want %q", tt.from, tt.to, got, tt.want)
			}
		}
	}
}

func TestAPIBetweenAliasAndDefinedType(t *testing.T) {
	cases := []struct {
		from, to string
		broken   bool
	}{
		{"= q.S", "struct{ A int }", false},
		{"= q.S", "q.S", false},
		{"struct{ A int }", "= q.S", false},
		{"= func(int)", "func(int)", false},
		{"func(int)", "= func(int)", false},
		{"= []string", "[]string", false},
		{"interface{ N() }", "= interface{ N() }", false},
		{"int", "= int", false},
		{"int64; func (T) String() string { return `` }", "= time.Duration", false},
		{"= q.S", "struct{ B int }", true},
		{"= func(int)", "func(string)", true},
		{"= string", "string", true},
		{"= time.Duration", "time.Duration", true},
		{"[]string; func (T) M() {}", "= []string", true},
		{"int64; func (T) M() {}", "= time.Duration", true},
	}
	old, next := &build{source: t.TempDir()}, &build{source: t.TempDir()}
	var listed []string
	for i, c := range cases {
		listed = append(listed, fmt.Sprint("p", i))
		for b, declaration := range map[*build]string{old: c.from, next: c.to} {
			writeFile(t, b.source, "go.mod", "module sheaf\ngo 1.27\n")
			writeFile(t, b.source, fmt.Sprintf("internal/q%d/q.go", i), "package q; type S struct{ A int }")
			writeFile(t, b.source, fmt.Sprintf("p%d/p.go", i), fmt.Sprintf(
				`package p; import ("time"; q "sheaf/internal/q%d"); var (_ q.S; _ time.Time); func F(T) []T { return nil }; type T %s`, i, declaration))
		}
	}
	writeFile(t, old.source, "doc.go", docListing(listed...))
	writeFile(t, next.source, "doc.go", docListing(listed...))
	found := strings.Join(checkAPI(t, old, next), "\n")
	for i, c := range cases {
		if regexp.MustCompile(fmt.Sprintf(`[pq]%d\.`, i)).MatchString(found) != c.broken {
			t.Errorf("p%d: from %q to %q, want broken = %v; found:\n%s", i, c.from, c.to, c.broken, found)
		}
	}
}
