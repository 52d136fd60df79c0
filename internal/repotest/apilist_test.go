package repotest

import (
	"flag"
	"go/ast"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

// apiFile lists every name that another module can use, on any system.
const apiFile = "testdata/api.txt"

var updateAPI = flag.Bool("api", false, "rewrite "+apiFile)

// A released name must keep working for good, so none may become public by accident.
func TestPublicAPIIsListed(t *testing.T) {
	list := apiList{t: t, packages: map[string][]*ast.File{}, names: map[string]bool{}}
	for _, dir := range userPackages(t) {
		list.addPackage(dir)
	}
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
			t.Errorf("%s is no longer public: restore it or, if it was never released, run: make api", name)
		}
	}
	for _, name := range names {
		if !listed[name] {
			t.Errorf("%s is a new public name: make it private or internal or, if users need it, run: make api", name)
		}
	}
}

// An apiList collects public names, such as engine/config.Config.Key, from the source.
type apiList struct {
	t        *testing.T
	packages map[string][]*ast.File
	names    map[string]bool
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

func (l *apiList) addPackage(dir string) {
	for _, f := range l.files(dir) {
		if f.Name.Name == "main" {
			return
		}
		for _, decl := range f.Decls {
			ast.Inspect(decl, func(n ast.Node) bool {
				switch n := n.(type) {
				case *ast.GenDecl:
					return true
				case *ast.FuncDecl:
					if n.Recv == nil {
						l.add(dir, n.Name)
					}
				case *ast.ValueSpec:
					for _, name := range n.Names {
						l.add(dir, name)
					}
				case *ast.TypeSpec:
					if l.add(dir, n.Name) {
						l.addMembers(dir+"."+n.Name.Name, typeName{dir, n.Name.Name})
					}
				}
				return false
			})
		}
	}
}

// addMembers lists the fields and methods of a type under the public name through which they are reached.
func (l *apiList) addMembers(owner string, of typeName) {
	files := l.files(of.dir)
	eachType(files, func(f *ast.File, spec *ast.TypeSpec, _ string) {
		if spec.Name.Name == of.name {
			l.addContents(owner, of.dir, f, spec.Type)
		}
	})
	for _, f := range files {
		for _, decl := range f.Decls {
			if fn, ok := decl.(*ast.FuncDecl); ok && fn.Recv != nil {
				if receiver, _ := bareType(fn.Recv.List[0].Type).(*ast.Ident); receiver.Name == of.name {
					l.add(owner, fn.Name)
				}
			}
		}
	}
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
