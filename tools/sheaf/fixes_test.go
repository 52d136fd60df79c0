package main

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"sheaf/engine/config/setkeys"
	"sheaf/tools/sheaf/internal/clitest"
)

// fixPackages lists the packages whose texts doctor prints as fixes.
var fixPackages = []string{"internal/doctor", "../../engine/health"}

var (
	// quotedCommand matches a command in a sentence, and finalCommand one that ends it.
	quotedCommand = regexp.MustCompile(`"sheaf ([^"]+)"`)
	finalCommand  = regexp.MustCompile(`(?:sudo|:) sheaf ([^";\n]+)`)
	// trailedCommand matches a command that more of the sentence follows on its line.
	trailedCommand = regexp.MustCompile(`(?:(?:^| )sudo|: sheaf) [^"\n]*(?:[;,] | \(|\.$)`)
	formatVerb     = regexp.MustCompile(`%(\[\d\])?[a-z]`)
	// listValue matches a value that is filled in later, or by the user.
	listValue = regexp.MustCompile(`^(adopt|reach|routes)([+-]=)[A-Z].*`)
)

var sampleValues = map[string]string{"adopt": "192.0.2.7:1883", "reach": "10.2.0.7:1883", "routes": "10.2.0.0/24"}

// The tests in e2e run the commands against their faults. This one notices a renamed command, flag or key.
func TestCommandsInFixesParse(t *testing.T) {
	commands := 0
	for _, dir := range fixPackages {
		paths, err := filepath.Glob(dir + "/*.go")
		clitest.Must(t, err)
		for _, path := range paths {
			if strings.HasSuffix(path, "_test.go") {
				continue
			}
			for _, text := range textsIn(t, path) {
				if trailedCommand.MatchString(text) {
					t.Errorf("%s: the command cannot be pasted: %s", path, text)
				}
				for _, pattern := range []*regexp.Regexp{quotedCommand, finalCommand} {
					for _, m := range pattern.FindAllStringSubmatch(text, -1) {
						if strings.HasPrefix(m[1], "X") { // The caller of a helper names the subcommand.
							continue
						}
						commands++
						if err := parseCommand(m[1], pattern == quotedCommand); err != nil {
							t.Errorf("%s: sheaf %s: %v", path, m[1], err)
						}
					}
				}
			}
		}
	}
	if commands < 40 {
		t.Errorf("found only %d commands", commands)
	}
}

// parseCommand parses a command's words. A mention in a sentence may end in a flag without its value.
func parseCommand(line string, isMention bool) error {
	root := newRoot()
	cmd, words, err := root.Find(strings.Fields(strings.NewReplacer("'", "", "SIZE", "1MB").Replace(line)))
	if err != nil || cmd == root || cmd.HasSubCommands() {
		return errors.Join(err, errors.New("there is no such command"))
	}
	err = cmd.ParseFlags(words)
	if _, lacksValue := errors.AsType[*pflag.ValueRequiredError](err); lacksValue && isMention {
		return nil
	}
	if err != nil {
		return err
	}
	if cmd.Name() != "set" {
		return cmd.ValidateArgs(cmd.Flags().Args())
	}
	for _, change := range cmd.Flags().Args() {
		if m := listValue.FindStringSubmatch(change); m != nil {
			change = m[1] + m[2] + sampleValues[m[1]]
		}
		if _, err := setkeys.ParseSet(change); err != nil {
			return err
		}
	}
	return nil
}

// textsIn returns the strings and concatenations in a Go file. X stands for what is known only at run time.
func textsIn(t *testing.T, path string) (texts []string) {
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	clitest.Must(t, err)
	values := textValues{}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.ValueSpec:
			if len(n.Values) == 1 {
				values[n.Names[0].Name] = values.of(n.Values[0])
			}
		case *ast.AssignStmt:
			if name, ok := n.Lhs[0].(*ast.Ident); ok && n.Tok == token.DEFINE {
				values[name.Name] = values.of(n.Rhs[0])
			}
		case *ast.BasicLit, *ast.BinaryExpr, *ast.CallExpr:
			text := values.of(n.(ast.Expr))
			texts = append(texts, text)
			return text == "X"
		}
		return true
	})
	return texts
}

// textValues has the latest text of each constant and variable.
type textValues map[string]string

func (v textValues) of(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(e.Value); err == nil {
			return formatVerb.ReplaceAllString(text, "X")
		}
	case *ast.Ident:
		if text, ok := v[e.Name]; ok {
			return text
		}
	case *ast.BinaryExpr:
		if e.Op == token.ADD {
			return v.of(e.X) + v.of(e.Y)
		}
	case *ast.CallExpr:
		return v.ofCall(e)
	}
	return "X"
}

// ofCall returns the command that a call makes, or the word that it quotes.
func (v textValues) ofCall(e *ast.CallExpr) string {
	var words []string
	for _, arg := range e.Args {
		words = append(words, v.of(arg))
	}
	name := types.ExprString(e.Fun)
	switch name[strings.LastIndex(name, ".")+1:] {
	case "asRoot":
		return "sudo " + strings.Join(words, " && sudo ")
	case "ShellQuote", "Here", "run":
		return strings.Join(words, " ")
	case "On":
		return strings.Join(words[1:], " ")
	case "command", "onHub":
		return "sudo sheaf " + strings.Join(words, " ")
	}
	return "X"
}
