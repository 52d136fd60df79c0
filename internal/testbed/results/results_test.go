package results

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	_ "sheaf/internal/testbed/testenv"
)

func table(cells ...string) *Table {
	t := &Table{}
	for i := 0; i < len(cells); i += 3 {
		t.Set(cells[i], cells[i+1], cells[i+2])
	}
	return t
}

func writePage(t *testing.T, text string) string {
	t.Helper()
	page := filepath.Join(t.TempDir(), "page.md")
	if err := os.WriteFile(page, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return page
}

func TestPublishFillsThePage(t *testing.T) {
	const heading = "before\n<!-- from data/sites.csv -->\n| MB | remark | split | plain |\n|---|---|--:|--:|\n"
	page := writePage(t, heading+"| b, c | kept | 9 | 9 |\n\n| a | unmarked |\n")
	if err := table("a", "plain", "1", "b, c", "plain", "2", "a", "split", "3").Publish(page, "sites"); err != nil {
		t.Fatal(err)
	}
	got, _ := os.ReadFile(page)
	if want := heading + "| b, c | kept |  | 2 |\n\n| a | unmarked |\n"; string(got) != want {
		t.Errorf("the page is\n%s\nwant\n%s", got, want)
	}
	stored, err := Read(filepath.Join(filepath.Dir(page), "data", "sites.csv"))
	if err != nil || stored.Get("a", "split") != "3" || stored.Get("a", "machine") != Machine() || stored.Get("a", "commit") == "" {
		t.Errorf("the data file is\n%v%v", stored, err)
	}
}

func TestPublishFillsThePageBelow(t *testing.T) {
	const heading = "<!-- from ../data/t.csv -->\n| | x |\n|---|--:|\n"
	page := writePage(t, "")
	below := filepath.Join(filepath.Dir(page), "development", filepath.Base(page))
	if err := os.Mkdir(filepath.Dir(below), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(below, []byte(heading+"| a | 9 |\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := table("a", "x", "1").Publish(page, "t"); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(below); err != nil || string(got) != heading+"| a | 1 |\n" {
		t.Errorf("the page is\n%s%v", got, err)
	}
}

func TestFillJoinsDataFiles(t *testing.T) {
	page := writePage(t, "")
	for name, data := range map[string]*Table{"t": table("a", "x", "1", "b", "x", "2"), "u": table("a", "y", "3", "a", "x", "4")} {
		if err := data.Publish(page, name); err != nil {
			t.Fatal(err)
		}
	}
	const heading = "<!-- from data/t.csv data/u.csv -->\n| | x | y |\n|---|--:|--:|\n"
	if err := os.WriteFile(page, []byte(heading+"| a | | |\n| b | | |\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if got, err := Fill(page); err != nil || got != heading+"| a | 1 | 3 |\n| b | 2 |  |\n" {
		t.Errorf("the page is\n%s%v", got, err)
	}
}

// A repeated row keeps no figure of the earlier run, because its commit would be wrong for that figure.
func TestRowsAreReplacedWhole(t *testing.T) {
	stored := &Table{}
	stored.replaceRows(table("a", "x", "1", "a", "gone", "2", "b", "x", "3"), "first", "m")
	stored.replaceRows(table("a", "y", "4"), "second", "n")
	if got, want := string(stored.CSV()), "name,x,y,commit,machine\na,,4,second,n\nb,3,,first,m\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestFillNamesWhatIsMissing(t *testing.T) {
	for text, want := range map[string]string{
		"<!-- from data/t.csv -->\n| | x |\n|---|--:|\n| b | 1 |\n":     `page.md:1: data/t.csv: there is no row "b"`,
		"<!-- from data/t.csv -->\n| | y |\n|---|--:|\n| a | 1 |\n":     `there is no column "y"`,
		"<!-- from data/t.csv -->\n| | x |\n|---|--:|\n| a | 1 | 2 |\n": "the heading has 2 cells",
		"<!-- from data/t.csv -->\n\n":                                  "no table",
		"<!-- from data/u.csv -->\n":                                    "no such file",
	} {
		if err := table("a", "x", "1").Publish(writePage(t, text), "t"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: the error is %v, want %q", text, err, want)
		}
	}
}

func TestFigure(t *testing.T) {
	for v, want := range map[float64]string{0.004: "0.00", 9.994: "9.99", 9.996: "10.0", 99.94: "99.9", 99.96: "100", 1493.6: "1494", -22.04: "-22.0"} {
		if got := Figure(v); got != want {
			t.Errorf("Figure(%v) = %s, want %s", v, got, want)
		}
	}
}
