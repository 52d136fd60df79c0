package tomlsize

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pelletier/go-toml/v2"
)

func list(items int) string { return "a = [" + strings.Repeat("1,\n", items-1) + "1]\n" }

func TestLimits(t *testing.T) {
	const inValue = "line 2: this key has more than 1000000 items"
	for name, c := range map[string]struct {
		limit int
		text  func(items int) string
		want  string
	}{
		"list":         {MaxInValue, list, inValue},
		"dotted key":   {MaxInValue, func(n int) string { return "a" + strings.Repeat(".a", n) + " = 1" }, inValue},
		"inline table": {MaxInValue, func(n int) string { return "a = {" + strings.Repeat("b=1,", n-1) + "b=1}" }, inValue},
		"nested lists": {MaxInValue, func(n int) string { return "a = " + strings.Repeat("[", n) }, inValue},
		"file": {maxInFile, func(n int) string {
			return strings.Repeat(list(MaxInValue/2), 7) + list(n-7*MaxInValue/2)
		}, "line 3500002: the file has more than 4000000 items"},
	} {
		if err := Check([]byte("z = 1\n" + c.text(c.limit))); err != nil {
			t.Errorf("%s at the limit: got %v, want no error", name, err)
		}
		if err := Check([]byte("z = 1\n" + c.text(c.limit+1))); !strings.HasPrefix(fmt.Sprint(err), c.want) {
			t.Errorf("%s past the limit: got %v, want %s", name, err, c.want)
		}
	}
}

// In these lines, @ stands for text that is not syntax.
var quoted = []string{
	`# "@`, `z = "@"`, `z = "\"@\\"`, `z = '@\'`, `z = ["", '', "#@"]`,
	`z = """"@` + "\n" + `\"""@"""""`, `z = '''` + "\n" + `''@''''`,
}

func TestStringsAndCommentsAreSkipped(t *testing.T) {
	for _, line := range quoted {
		if err := Check([]byte(strings.ReplaceAll(line, "@", strings.Repeat(",", MaxInValue+1)))); err != nil {
			t.Errorf("commas in %s: got %v, want no error", line, err)
		}
		if Check([]byte(line+"\n"+list(MaxInValue+1))) == nil {
			t.Errorf("a long list after %s: got no error, want one", line)
		}
	}
}

// No valid start of a document hides a list that follows it.
func FuzzCheck(f *testing.F) {
	for _, line := range quoted {
		f.Add(line)
	}
	long := "\n" + list(MaxInValue+1)
	f.Fuzz(func(t *testing.T, text string) {
		Check([]byte(text))
		if toml.Unmarshal([]byte(text), new(map[string]any)) == nil && Check([]byte(text+long)) == nil {
			t.Errorf("a long list after %q: got no error, want one", text)
		}
	})
}
