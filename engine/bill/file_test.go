package bill

import (
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func slotOf(text string) string {
	return fmt.Sprintf("%08x %-4086s\n", crc32.ChecksumIEEE([]byte(text)), text)
}

const recordFields = `"current":{"month":"2030-05","bytes":70},"previous":{"month":"2030-04","bytes":60},"savings":{` +
	`"today":{"name":"2030-05-01","since":"2030-05-01T00:00:00Z","bytes_plain":5,"bytes_link":4},` +
	`"month":{"name":"2030-05","since":"2030-05-01T00:00:00Z","bytes_plain":3,"bytes_link":2}}}`

func TestUnversionedFileKeepsEveryField(t *testing.T) {
	path := filepath.Join(t.TempDir(), "month")
	old := slotOf(`{"serial":2,` + recordFields)
	must(t, os.WriteFile(path, []byte(old), 0o600))
	b, err := Open(path, may)
	must(t, err)
	b.Count(may, 1)
	must(t, b.Close())
	want := old + slotOf(`{"version":1,"serial":3,`+strings.Replace(recordFields, ":70", ":71", 1))
	if got, _ := os.ReadFile(path); string(got) != want {
		t.Errorf("got %s, want %s", strings.Fields(string(got)), strings.Fields(want))
	}
}

func TestForeignFileIsLeftAlone(t *testing.T) {
	for want, content := range map[string]string{
		"format version 2": slotOf(`{"serial":2,`+recordFields) + slotOf(`{"version":2,"current":[]}`),
		"limit of 64 KiB":  strings.Repeat("x", 64<<10+1),
	} {
		path := filepath.Join(t.TempDir(), "month")
		must(t, os.WriteFile(path, []byte(content), 0o600))
		if b, err := Open(path, may); b != nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if got, _ := os.ReadFile(path); string(got) != content {
			t.Errorf("%s: the file was changed", want)
		}
	}
}
