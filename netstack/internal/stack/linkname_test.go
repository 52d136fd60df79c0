package stack

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// linkedMethod matches a directive that binds a function to a method, and captures the method's package, receiver and name.
var linkedMethod = regexp.MustCompile(`^//go:linkname \w+ (\S+)\.\((\*\w+)\)\.(\w+)$`)

// The linker binds a name without comparing types, and reflection cannot see private methods. This test therefore reads
// gVisor's source. A call with the wrong signature would pass garbage as an argument.
func TestLinkedFunctionsHaveGVisorsSignatures(t *testing.T) {
	checked := 0
	standIns := strings.NewReplacer("*senderTimer", "*timer", "*queuedSegment", "*segment")
	for _, local := range append(parseFunctions(t, "retransmit.go"), parseFunctions(t, "recovery.go")...) {
		if local.Body != nil {
			continue
		}
		target := linkedMethod.FindStringSubmatch(local.Doc.List[len(local.Doc.List)-1].Text)
		if target == nil {
			t.Fatalf("%s has no body, and is not linked to a method", local.Name)
		}

		method := findMethod(t, target[1], target[2], target[3])
		got := standIns.Replace(signatureOf(local))
		if want := signatureOf(method); got != want {
			t.Errorf("%s is declared as %s, but gVisor's method %s is %s", local.Name, got, method.Name, want)
		}
		checked++
	}
	if checked != 3 {
		t.Errorf("the package has %d linked functions, want 3", checked)
	}
}

// findMethod returns the declaration of a method, from the files that the build takes for its package.
func findMethod(t *testing.T, pkg, receiver, name string) *ast.FuncDecl {
	t.Helper()
	const filePaths = `{{range .GoFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}`
	list := exec.Command("go", "list", "-find", "-f", filePaths, pkg)
	list.Stderr = t.Output()
	paths, err := list.Output()
	if err != nil {
		t.Fatalf("listing the files of %s: %v", pkg, err)
	}

	for path := range strings.SplitSeq(strings.TrimSpace(string(paths)), "\n") {
		for _, f := range parseFunctions(t, path) {
			if f.Name.Name == name && typesOf(f.Recv) == receiver+";" {
				return f
			}
		}
	}
	t.Fatalf("%s has no method (%s).%s", pkg, receiver, name)
	return nil
}

func parseFunctions(t *testing.T, path string) (functions []*ast.FuncDecl) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for _, decl := range file.Decls {
		if f, ok := decl.(*ast.FuncDecl); ok {
			functions = append(functions, f)
		}
	}
	return functions
}

// signatureOf returns the types of a function's parameters and results. A receiver counts as the first parameter.
func signatureOf(f *ast.FuncDecl) string {
	return "func(" + typesOf(f.Recv) + typesOf(f.Type.Params) + ") (" + typesOf(f.Type.Results) + ")"
}

// typesOf returns the type of each field, followed by a semicolon.
func typesOf(fields *ast.FieldList) string {
	if fields == nil {
		return ""
	}
	var all strings.Builder
	for _, field := range fields.List {
		all.WriteString(strings.Repeat(types.ExprString(field.Type)+";", max(1, len(field.Names))))
	}
	return all.String()
}
