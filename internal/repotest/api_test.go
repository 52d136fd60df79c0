package repotest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// userPackages returns the directories of the packages that doc.go lists.
func userPackages(t *testing.T) (dirs []string) {
	for _, m := range regexp.MustCompile(`(?m)^//   - \[sheaf/(\S+)\]`).FindAllStringSubmatch(read(t, "doc.go"), -1) {
		dirs = append(dirs, m[1])
	}
	return dirs
}

// parsePackage parses the files of a package for all systems, without its tests.
func parsePackage(t *testing.T, dir string) (files []*ast.File) {
	t.Helper()
	names, _ := filepath.Glob(filepath.Join(dir, "*.go"))
	if len(names) == 0 {
		t.Fatalf("%s is not a package", dir)
	}
	for _, name := range names {
		if !strings.HasSuffix(name, "_test.go") {
			files = append(files, parseFile(t, name))
		}
	}
	return files
}

func parseFile(t *testing.T, name string) *ast.File {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// A typeName names a type of this module by its package's directory.
type typeName struct{ dir, name string }

// resolve returns the type that an expression such as config.Peer in f refers to.
func resolve(f *ast.File, e ast.Node) (typeName, bool) {
	if sel, ok := e.(*ast.SelectorExpr); ok {
		for _, spec := range f.Imports {
			dir, own := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), "sheaf/")
			name := path.Base(dir)
			if spec.Name != nil {
				name = spec.Name.Name
			}
			if x, ok := sel.X.(*ast.Ident); ok && own && x.Name == name {
				return typeName{dir, sel.Sel.Name}, true
			}
		}
	}
	return typeName{}, false
}

// eachType calls visit for each type that a package declares, with the type's comment.
func eachType(files []*ast.File, visit func(f *ast.File, spec *ast.TypeSpec, doc string)) {
	for _, f := range files {
		for _, d := range f.Decls {
			if decl, ok := d.(*ast.GenDecl); ok && decl.Tok == token.TYPE {
				for _, s := range decl.Specs {
					spec := s.(*ast.TypeSpec)
					visit(f, spec, decl.Doc.Text()+spec.Doc.Text())
				}
			}
		}
	}
}

// eachMethod calls visit for each method of a package's type.
func eachMethod(files []*ast.File, receiver string, visit func(f *ast.File, fn *ast.FuncDecl)) {
	for _, f := range files {
		for _, d := range f.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv != nil && bareType(fn.Recv.List[0].Type).(*ast.Ident).Name == receiver {
				visit(f, fn)
			}
		}
	}
}

// members returns the exported fields and methods that a type declares itself.
func members(t *testing.T, of typeName) (names []string) {
	files := parsePackage(t, of.dir)
	eachType(files, func(_ *ast.File, spec *ast.TypeSpec, _ string) {
		fields := new(ast.FieldList)
		switch typ := spec.Type.(type) {
		case *ast.StructType:
			fields = typ.Fields
		case *ast.InterfaceType:
			fields = typ.Methods
		}
		for _, field := range fields.List {
			for _, name := range field.Names {
				if spec.Name.Name == of.name {
					names = append(names, name.Name)
				}
			}
		}
	})
	eachMethod(files, of.name, func(_ *ast.File, fn *ast.FuncDecl) { names = append(names, fn.Name.Name) })
	return slices.DeleteFunc(names, func(name string) bool { return !token.IsExported(name) })
}

// ownUse marks an exported name that other programs have no use for.
const ownUse = "Only sheaf itself needs this."

// go doc shows nothing of an alias's target, and package sites hide internal packages. The comment of
// such an alias must therefore name its members, if a package for users declares it or has it as a field.
// Any other alias needs only a link to its target.
func TestAliasesOfInternalTypesAreDocumented(t *testing.T) {
	users := userPackages(t)
	dirs, fieldTypes := slices.Clone(users), map[typeName]bool{}
	for _, dir := range users {
		eachType(parsePackage(t, dir), func(f *ast.File, spec *ast.TypeSpec, _ string) {
			s, ok := spec.Type.(*ast.StructType)
			if !ok || !spec.Name.IsExported() {
				return
			}
			for _, field := range s.Fields.List {
				if strings.Contains(field.Doc.Text(), ownUse) {
					continue
				}
				ast.Inspect(field.Type, func(n ast.Node) bool {
					if typ, ok := resolve(f, n); ok && slices.ContainsFunc(field.Names, (*ast.Ident).IsExported) {
						fieldTypes[typ], dirs = true, append(dirs, typ.dir)
						if strings.Contains(typ.dir, "internal/") {
							t.Errorf("%s.%s.%s has a type of the package %s", dir, spec.Name, field.Names[0], typ.dir)
						}
					}
					return true
				})
			}
		})
	}
	for _, dir := range slices.Compact(slices.Sorted(slices.Values(dirs))) {
		eachType(parsePackage(t, dir), func(f *ast.File, spec *ast.TypeSpec, doc string) {
			target, ok := resolve(f, spec.Type)
			visible := slices.Contains(users, dir) || fieldTypes[typeName{dir, spec.Name.Name}]
			if !ok || !visible || !spec.Assign.IsValid() || !spec.Name.IsExported() || !strings.Contains(target.dir, "internal/") {
				return
			}
			words := regexp.MustCompile(`\w+`).FindAllString(doc, -1)
			if missing := slices.DeleteFunc(members(t, target), func(m string) bool { return slices.Contains(words, m) }); len(missing) > 0 {
				t.Errorf("the comment of %s.%s does not name %v", dir, spec.Name, missing)
			}
		})
	}
}
