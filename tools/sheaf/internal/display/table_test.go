package display

import (
	"bytes"
	"strings"
	"testing"
)

// TestTableColumns holds that columns stand below one another on a terminal,
// whatever the characters' widths.
func TestTableColumns(t *testing.T) {
	table := NewTable("by event", "event", "\tmessages")
	table.Add("mqtt", "温度/工場", "1")
	table.Add("mqtt", "cafe\u0301", "12")
	table.Add("mqtt", "👍🏽", "123")
	table.Add("mqtt", "abcdefghi")
	var out bytes.Buffer
	table.Write(&out)
	want := `
  by event  event      messages
  mqtt      温度/工場         1
  mqtt      café             12
  mqtt      👍🏽              123
  mqtt      abcdefghi
`
	if got := out.String(); got != strings.ReplaceAll(want, `\u0301`, "\u0301") {
		t.Errorf("got\n%s", got)
	}
}

func TestAbridge(t *testing.T) {
	for width, want := range map[int]string{
		29: "\n  name           a   b  count\n  plant-7-pump  10  20     30\n  (1 more)\n",
		28: "\n  name           a  count\n  plant-7-pump  10     30\n  (1 more)\n",
		18: "\n  name       count\n  plant-7-p     30\n  ump\n  (1 more)\n",
	} {
		table := NewTable("name", "\ta", "\tb", "\tcount")
		table.Add("plant-7-pump", "10", "20", "30")
		table.Add("(1 more)")
		table.Abridge(width, "b", "a")
		got := NewBuffer(width)
		table.Write(got)
		if got.String() != want {
			t.Errorf("in %d columns: got %q, want %q", width, got, want)
		}
	}
}
