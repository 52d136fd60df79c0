// Headerlint reports if and switch statements whose header hides another statement, and assignments that
// hide several steps in one line.
//
// Usage:
//
//	headerlint FILE.go...
//
// A header may declare variables with :=, or assign err or ok if the condition tests that variable.
// Any other statement changes state where a reader expects only a test.
//
// Outside tests, an assignment or a declaration may have at most two expressions on its right, which is enough
// for a swap or a pair. A call with several results counts as one expression.
//
// Build constraints are ignored.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os"
	"slices"
	"strings"
)

const maxValues = 2

const (
	headerAdvice = "move the header's statement to a line of its own; " +
		"a header may only use :=, or assign the err or ok that it tests"
	valuesAdvice = "assign each value on a line of its own; only a swap or a pair may share a line"
)

func main() {
	if !check(os.Stderr, os.Args[1:]) {
		os.Exit(1)
	}
}

// check writes a line for each finding, and reports whether the files are clean.
func check(w io.Writer, paths []string) (clean bool) {
	clean = true
	positions := token.NewFileSet()
	for _, path := range paths {
		f, err := parser.ParseFile(positions, path, nil, parser.SkipObjectResolution)
		if err != nil {
			fmt.Fprintln(w, err)
			clean = false
			continue
		}

		isTest := strings.HasSuffix(path, "_test.go")
		for n := range ast.Preorder(f) {
			if init, conditions := header(n); init != nil && !isAllowed(init, conditions) {
				fmt.Fprintf(w, "%v: %s\n", positions.Position(init.Pos()), headerAdvice)
				clean = false
			}
			if !isTest && len(values(n)) > maxValues {
				fmt.Fprintf(w, "%v: %s\n", positions.Position(n.Pos()), valuesAdvice)
				clean = false
			}
		}
	}
	return clean
}

// values returns the expressions on the right of an assignment or a declaration.
func values(n ast.Node) []ast.Expr {
	switch s := n.(type) {
	case *ast.AssignStmt:
		return s.Rhs
	case *ast.ValueSpec:
		return s.Values
	}
	return nil
}

// header returns the initial statement of an if or switch statement, and what that statement tests.
func header(n ast.Node) (init ast.Stmt, conditions []ast.Node) {
	switch s := n.(type) {
	case *ast.IfStmt:
		return s.Init, []ast.Node{s.Cond}
	case *ast.TypeSwitchStmt:
		return s.Init, []ast.Node{s.Assign}
	case *ast.SwitchStmt:
		if s.Tag != nil {
			return s.Init, []ast.Node{s.Tag}
		}
		for _, clause := range s.Body.List {
			for _, e := range clause.(*ast.CaseClause).List {
				conditions = append(conditions, e)
			}
		}
		return s.Init, conditions
	}
	return nil, nil
}

func isAllowed(init ast.Stmt, conditions []ast.Node) bool {
	assignment, ok := init.(*ast.AssignStmt)
	if !ok {
		return false
	}
	isTestedResult := func(e ast.Expr) bool {
		id, ok := e.(*ast.Ident)
		return ok && (id.Name == "err" || id.Name == "ok") && mentions(conditions, id.Name)
	}
	return assignment.Tok == token.DEFINE || slices.ContainsFunc(assignment.Lhs, isTestedResult)
}

func mentions(conditions []ast.Node, name string) bool {
	for _, c := range conditions {
		for n := range ast.Preorder(c) {
			if id, ok := n.(*ast.Ident); ok && id.Name == name {
				return true
			}
		}
	}
	return false
}
