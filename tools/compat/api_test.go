package compat

import (
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
)

// apiPrefix starts every name in a merged package. Its capital letter makes the name exported.
const apiPrefix = "API/"

// loadAPI merges the importable packages of a module into one, with names like "API/engine.Config".
//
// apidiff compares the fields and methods of a type only if it is declared in the package being
// compared. It would report a type that moved behind an alias as changed, without looking inside.
// Once all the module's types belong to one package, apidiff treats such a move as a rename.
func (b *build) loadAPI(t *testing.T) *types.Package {
	paths := strings.Fields(b.goTool(t, "list", "-f", `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}`, "./..."))
	exports := map[string]string{}
	for line := range strings.Lines(b.goTool(t, "list", append([]string{"-export", "-f", "{{.ImportPath}} {{.Export}}"}, paths...)...)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[path] = file
	}
	imports := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	var objects []types.Object
	for _, path := range paths {
		pkg, err := imports.Import(path)
		must(t, err)
		for _, name := range pkg.Scope().Names() {
			objects = append(objects, pkg.Scope().Lookup(name))
		}
	}
	merged := types.NewPackage("merged", "merged")
	for _, object := range objects {
		path := object.Pkg().Path()
		public := object.Exported() && !strings.Contains(path+"/", "/internal/")
		name := apiPrefix + strings.TrimPrefix(path, "sheaf/") + "." + object.Name()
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

// methodPackage matches the package path that apidiff repeats before a method's receiver.
var methodPackage = regexp.MustCompile(`^sheaf[\w/]*\.`)

func checkAPI(t *testing.T, old, next *build) (breaks []string) {
	tidy := strings.NewReplacer("merged."+apiPrefix, "", apiPrefix, "", " from ", detail+"from ")
	for _, c := range apidiff.Changes(old.loadAPI(t), next.loadAPI(t)).Changes {
		if !c.Compatible {
			breaks = append(breaks, tidy.Replace(methodPackage.ReplaceAllString(c.Message, "")))
		}
	}
	return breaks
}

func TestAPIFollowsAliases(t *testing.T) {
	const declaration = "type T struct{ A int; B inner }\ntype inner struct{ C int }\nfunc (*T) M(int) {}\n"
	module := func(public, internal string) *build {
		dir := t.TempDir()
		writeFile(t, dir, "go.mod", "module sheaf\ngo 1.26\n")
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
