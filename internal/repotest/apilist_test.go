package repotest

import (
	"errors"
	"flag"
	"go/ast"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// apiFile lists the names that doc.go promises to other programs, on any system.
const apiFile = "testdata/api.txt"

var updateAPI = flag.Bool("api", false, "rewrite "+apiFile)

// A name in the list must keep working, so none may enter or leave it by accident.
func TestPublicAPIIsListed(t *testing.T) {
	list := listAPI(t)
	names := slices.Sorted(maps.Keys(list.names))
	if *updateAPI {
		if err := os.WriteFile(apiFile, []byte(strings.Join(names, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	listed := map[string]bool{}
	for name := range strings.FieldsSeq(read(t, apiFile)) {
		listed[name] = true
		if !list.names[name] {
			t.Errorf("%s has left the API: restore it or, if the changelog names the break, run: make generate WHAT=api", name)
		}
	}
	for _, name := range names {
		if !listed[name] {
			t.Errorf("%s is new in the API: make it private or internal or, if users need it, run: make generate WHAT=api", name)
		}
	}
}

func TestAPIListHasWhatIsPromised(t *testing.T) {
	t.Chdir(t.TempDir())
	for path, text := range map[string]string{
		"doc.go": "//   - [sheaf/listed] is for users.\npackage sheaf",
		"listed/l.go": `package listed; import (other "sheaf/part"; "sheaf/internal/hidden")
			type T struct{ A other.Field; b other.Private }; func (T) M(other.Argument) {}; func (T) m(other.Private) {}
			func F() hidden.Result { var _ other.Private }`,
		"listed/l_test.go": `package listed_test; import "sheaf/part"
			func Example() { part.Shown() }; func TestX() { part.Unused() }`,
		"internal/hidden/h.go": `package hidden; import "sheaf/part"; type Result struct{ D part.Deep }`,
		"part/p.go": `package part; type (Field struct{ Next *Field; K []Kind }; Kind int; Argument int; Deep int; Private int)
			const (First Kind = iota; Second; Untyped = 7); func Shown() {}; func Unused() {}`,
	} {
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	const want = "listed.F listed.T listed.T.A listed.T.M " +
		"part.Argument part.Deep part.Field part.Field.K part.Field.Next part.First part.Kind part.Second part.Shown"
	if got := strings.Join(slices.Sorted(maps.Keys(listAPI(t).names)), " "); got != want {
		t.Errorf("the list has\n%s, want\n%s", got, want)
	}
}

// An apiList collects public names, such as engine/config.Config.Key, from the source.
type apiList struct {
	t        *testing.T
	packages map[string][]*ast.File
	names    map[string]bool
	followed map[typeName]bool
}

// listAPI collects the names of the packages that doc.go lists, the names that their examples use, and the types that
// those mention.
func listAPI(t *testing.T) *apiList {
	l := &apiList{t: t, packages: map[string][]*ast.File{}, names: map[string]bool{}, followed: map[typeName]bool{}}
	for _, dir := range userPackages(t) {
		l.addDeclarations(dir, func(*ast.Ident, ast.Expr) bool { return true })
		l.addExamples(dir)
	}
	return l
}

func (l *apiList) files(dir string) []*ast.File {
	if _, parsed := l.packages[dir]; !parsed {
		l.packages[dir] = parsePackage(l.t, dir)
	}
	return l.packages[dir]
}

// add lists a name if it is exported, and reports whether it is.
func (l *apiList) add(owner string, name *ast.Ident) bool {
	if name.IsExported() {
		l.names[owner+"."+name.Name] = true
	}
	return name.IsExported()
}

// addDeclarations lists those of a package's exported names that are chosen. typ is nil unless the name is a constant or
// a variable whose declaration names its type.
func (l *apiList) addDeclarations(dir string, chosen func(name *ast.Ident, typ ast.Expr) bool) {
	for _, f := range l.files(dir) {
		var valueType ast.Expr // A constant without a value repeats the previous one's type.
		ast.Inspect(f, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.File, *ast.GenDecl:
				return true
			case *ast.FuncDecl:
				if n.Recv == nil && chosen(n.Name, nil) && l.add(dir, n.Name) {
					l.follow(dir, f, n.Type)
				}
			case *ast.ValueSpec:
				if n.Type != nil || n.Values != nil {
					valueType = n.Type
				}
				for _, name := range n.Names {
					if chosen(name, valueType) && l.add(dir, name) && n.Type != nil {
						l.follow(dir, f, n.Type)
					}
				}
			case *ast.TypeSpec:
				if n.Name.IsExported() && chosen(n.Name, nil) {
					l.addType(typeName{dir, n.Name.Name})
				}
			}
			return false
		})
	}
}

// addExamples lists the names from this module that a package's examples use.
func (l *apiList) addExamples(dir string) {
	paths, _ := filepath.Glob(filepath.Join(dir, "*_test.go"))
	for _, path := range paths {
		f := parseFile(l.t, path)
		ast.Inspect(f, func(n ast.Node) bool {
			if used, own := resolve(f, n); own {
				l.addDeclarations(used.dir, func(name *ast.Ident, _ ast.Expr) bool { return name.Name == used.name })
			}
			fn, isFunc := n.(*ast.FuncDecl)
			_, isOther := n.(*ast.GenDecl)
			return !isOther && (!isFunc || strings.HasPrefix(fn.Name.Name, "Example"))
		})
	}
}

// addType lists a type with its members and constants, and follows it to further types.
// A type that another module cannot name is only followed.
func (l *apiList) addType(of typeName) {
	if l.followed[of] {
		return
	}
	l.followed[of] = true

	files := l.files(of.dir)
	eachType(files, func(f *ast.File, spec *ast.TypeSpec, _ string) {
		if spec.Name.Name != of.name {
			return
		}
		l.follow(of.dir, f, spec.Type)
		if !strings.Contains(of.dir, "internal/") && l.add(of.dir, spec.Name) {
			l.addMembers(of.dir+"."+of.name, of)
			l.addDeclarations(of.dir, func(_ *ast.Ident, typ ast.Expr) bool {
				id, ok := typ.(*ast.Ident)
				return ok && id.Name == of.name
			})
		}
	})
	eachMethod(files, of.name, func(f *ast.File, fn *ast.FuncDecl) {
		if fn.Name.IsExported() {
			l.follow(of.dir, f, fn.Type)
		}
	})
}

// follow adds the types that a type expression in the file f of a package mentions, outside its private members.
func (l *apiList) follow(dir string, f *ast.File, typ ast.Expr) {
	ast.Inspect(typ, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			l.addType(typeName{dir, n.Name})
		case *ast.SelectorExpr:
			if target, own := resolve(f, n); own {
				l.addType(target)
			}
		case *ast.StructType:
			for _, field := range n.Fields.List {
				if len(field.Names) == 0 || slices.ContainsFunc(field.Names, (*ast.Ident).IsExported) {
					l.follow(dir, f, field.Type)
				}
			}
		case *ast.Field:
			l.follow(dir, f, n.Type)
		default:
			return true
		}
		return false
	})
}

// addMembers lists the fields and methods of a type under the public name through which they are reached.
func (l *apiList) addMembers(owner string, of typeName) {
	files := l.files(of.dir)
	eachType(files, func(f *ast.File, spec *ast.TypeSpec, _ string) {
		if spec.Name.Name == of.name {
			l.addContents(owner, of.dir, f, spec.Type)
		}
	})
	eachMethod(files, of.name, func(_ *ast.File, fn *ast.FuncDecl) { l.add(owner, fn.Name) })
}

// addContents lists the members of a type expression in the file f of a package. It follows aliases and
// embedded fields to the types that are not listed under a name of their own.
func (l *apiList) addContents(owner, dir string, f *ast.File, typ ast.Expr) {
	var fields []*ast.Field
	switch typ := bareType(typ).(type) {
	case *ast.StructType:
		fields = typ.Fields.List
	case *ast.InterfaceType:
		fields = typ.Methods.List
	case *ast.Ident:
		if !typ.IsExported() || strings.Contains(dir, "internal/") {
			l.addMembers(owner, typeName{dir, typ.Name})
		}
	case *ast.SelectorExpr:
		if target, own := resolve(f, typ); own && strings.Contains(target.dir, "internal/") {
			l.addMembers(owner, target)
		}
	}
	for _, field := range fields {
		for _, name := range field.Names {
			_, anonymous := field.Type.(*ast.StructType)
			if l.add(owner, name) && anonymous {
				l.addContents(owner+"."+name.Name, dir, f, field.Type)
			}
		}
		if len(field.Names) == 0 {
			l.addEmbedded(owner, dir, f, field.Type)
		}
	}
}

func (l *apiList) addEmbedded(owner, dir string, f *ast.File, typ ast.Expr) {
	switch name := bareType(typ).(type) {
	case *ast.Ident:
		l.add(owner, name)
	case *ast.SelectorExpr:
		l.add(owner, name.Sel)
	}
	l.addContents(owner, dir, f, typ)
}

// bareType removes pointers and type arguments.
func bareType(typ ast.Expr) ast.Expr {
	switch typ := typ.(type) {
	case *ast.StarExpr:
		return bareType(typ.X)
	case *ast.IndexExpr:
		return bareType(typ.X)
	case *ast.IndexListExpr:
		return bareType(typ.X)
	}
	return typ
}
