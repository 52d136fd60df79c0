package main

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"strings"
)

// A variant is a generated mutant. All variants are compiled into the tests together, each behind a call of
// mutantIsOn with its index, so that testing one needs no build.
type variant struct {
	file   string // file is relative to the repository's root.
	line   int
	change string
}

func (v variant) String() string { return fmt.Sprintf("%s:%d: %s", v.file, v.line, v.change) }

// switchSource is added to each package that has variants. The variable MUTANT selects one. If MUTANT_LOG names
// a file, the tests append the index of each variant that they reach.
const switchSource = `package %s

import ("cmp"; "os"; "strconv"; "sync/atomic")

var mutantChosen, _ = strconv.Atoi(cmp.Or(os.Getenv("MUTANT"), "-1"))
var mutantLog, _ = os.OpenFile(os.Getenv("MUTANT_LOG"), os.O_WRONLY|os.O_APPEND, 0)
var mutantReached [%d]atomic.Bool

func mutantIsOn(n int) bool {
	if mutantLog != nil && !mutantReached[n].Load() {
		mutantReached[n].Store(true)
		mutantLog.WriteString(strconv.Itoa(n) + "\n")
	}
	return n == mutantChosen
}

func mutant_min[T cmp.Ordered](n int, a, b T) T { if mutantIsOn(n) { return max(a, b) }; return min(a, b) }
func mutant_max[T cmp.Ordered](n int, a, b T) T { if mutantIsOn(n) { return min(a, b) }; return max(a, b) }
`

// boundaries maps each comparison to the one that differs only at equality.
var boundaries = map[token.Token]token.Token{
	token.LSS: token.LEQ,
	token.LEQ: token.LSS,
	token.GTR: token.GEQ,
	token.GEQ: token.GTR,
}

// exempt matches the calls that are never left out. A log line is no behaviour, a missing lock needs the race
// detector, and a function may depend on a panic to compile.
var exempt = regexp.MustCompile(`^(panic|[\w.()]*([lL]og(\(\))?\.(Debug|Info|Warn|Error)|\.R?(Lock|Unlock)))\(`)

// A generator inserts variants into one file.
type generator struct {
	name          string
	source        []byte
	file          *token.File
	variants      []variant
	before, after map[int]string // These hold the text to insert at an offset, around the nodes there.
}

// generate appends the variants of a file to all, and returns the source that contains them. Each variant forces
// a condition or a part of one, moves the boundary of a comparison, swaps min and max, or leaves out a statement.
func generate(all []variant, name string, source []byte) ([]variant, []byte, error) {
	files := token.NewFileSet()
	tree, err := parser.ParseFile(files, name, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, nil, err
	}
	g := &generator{name, source, files.File(tree.Pos()), all, map[int]string{}, map[int]string{}}
	for _, d := range tree.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok && fn.Body != nil {
			ast.Inspect(fn.Body, g.visit)
		}
	}
	var out bytes.Buffer
	for offset, b := range source {
		out.WriteString(g.after[offset] + g.before[offset])
		out.WriteByte(b)
	}
	return g.variants, out.Bytes(), nil
}

func (g *generator) visit(node ast.Node) bool {
	switch n := node.(type) {
	case *ast.GenDecl:
		return n.Tok == token.VAR
	case *ast.BlockStmt:
		g.leaveOut(n.List)
	case *ast.CaseClause:
		g.leaveOut(n.Body)
	case *ast.CommClause:
		g.leaveOut(n.Body)
	case *ast.IfStmt:
		g.forceBothWays(n.Cond)
	case *ast.SwitchStmt:
		for _, clause := range n.Body.List {
			for _, condition := range clause.(*ast.CaseClause).List {
				if n.Tag == nil {
					g.forceBothWays(condition)
				}
			}
		}
	case *ast.BinaryExpr:
		g.changeOperator(n)
	case *ast.CallExpr:
		g.swapExtreme(n)
	}
	return true
}

func (g *generator) leaveOut(list []ast.Stmt) {
	for _, statement := range list {
		switch s := statement.(type) {
		case *ast.AssignStmt:
			if s.Tok == token.DEFINE {
				continue
			}
		case *ast.ExprStmt, *ast.IncDecStmt:
		default:
			continue
		}
		if !exempt.MatchString(g.text(statement)) {
			g.wrap(statement, "if !"+g.add(statement, "is left out")+" { ", " }")
		}
	}
}

func (g *generator) forceBothWays(condition ast.Expr) {
	g.force(condition, true)
	g.force(condition, false)
}

// force adds a variant in which a condition has a fixed value, unless the variants of its operands are finer.
func (g *generator) force(condition ast.Expr, value bool) {
	chain, _ := ast.Unparen(condition).(*ast.BinaryExpr)
	switch {
	case value && (chain == nil || chain.Op != token.LAND):
		g.wrap(condition, "("+g.add(condition, "is true")+" || (", "))")
	case !value && (chain == nil || chain.Op != token.LOR):
		g.wrap(condition, "(!"+g.add(condition, "is false")+" && (", "))")
	}
}

func (g *generator) changeOperator(e *ast.BinaryExpr) {
	if e.Op == token.LAND || e.Op == token.LOR {
		g.force(e.X, e.Op == token.LAND)
		g.force(e.Y, e.Op == token.LAND)
	}
	if other, ok := boundaries[e.Op]; ok {
		isOn := g.add(e, "has "+other.String())
		g.wrap(e, fmt.Sprintf("(%s && %s %v %s || !%[1]s && ", isOn, g.text(e.X), other, g.text(e.Y)), ")")
	}
}

func (g *generator) swapExtreme(call *ast.CallExpr) {
	other := map[string]string{"min": "max", "max": "min"}[g.text(call.Fun)]
	if other != "" && len(call.Args) == 2 {
		g.wrap(call, "mutant_", "")
		g.before[g.file.Offset(call.Lparen)+1] += fmt.Sprint(len(g.variants), ", ")
		g.add(call, "has "+other)
	}
}

// add records a variant, and returns the expression that says whether it is on.
func (g *generator) add(n ast.Node, change string) string {
	firstLine, _, _ := strings.Cut(g.text(n), "\n")
	g.variants = append(g.variants, variant{g.name, g.file.Line(n.Pos()), "`" + firstLine + "` " + change})
	return fmt.Sprintf("mutantIsOn(%d)", len(g.variants)-1)
}

// wrap puts text around a node, inside whatever has been put there before.
func (g *generator) wrap(n ast.Node, prefix, suffix string) {
	end := g.file.Offset(n.End())
	g.before[g.file.Offset(n.Pos())] += prefix
	g.after[end] = suffix + g.after[end]
}

func (g *generator) text(n ast.Node) string {
	return string(g.source[g.file.Offset(n.Pos()):g.file.Offset(n.End())])
}
