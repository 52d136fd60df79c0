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
