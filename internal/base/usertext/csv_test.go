package usertext

import (
	"encoding/csv"
	"strings"
	"testing"
)

func TestCSVField(t *testing.T) {
	for prefix, names := range map[string][]string{
		"":  {"", "pump-7", "Mühle", "泵站", "a,b", `a"b`, "a;=1+1", "market-1", "may", "truest"},
		"'": {"=1+1", "+1", "-1", "@SUM(A1)", "\t=1", " =1", "＝1", "007", "8944500102198304826", "1e5", "3-4", "'a", "TRUE", "Mar-1", "SEPT2"},
	} {
		for _, name := range names {
			field := CSVField(name)
			got, err := csv.NewReader(strings.NewReader(field)).Read()
			if err != nil || len(got) != 1 || got[0] != prefix+name || field[0] != '"' {
				t.Errorf("%q became %s, which reads as %q, %v", name, field, got, err)
			}
		}
	}
}
