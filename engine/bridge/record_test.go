package bridge

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	_ "sheaf/internal/testbed/testenv"
)

const format1 = `{"version": 1, "port": 18830, "broker": "h:1883", "client_id": "plant-7", "in": ["cmd/#"], "relay": {"max_inflight": 5, "max_command": 9000}}`

func TestRecord(t *testing.T) {
	path := filepath.Join(t.TempDir(), "sheaf.bridge")
	want := &Record{18830, "h:1883", "plant-7", []string{"cmd/#"}, nil, &RelayLimits{5, 9000}}
	for _, r := range []*Record{nil, want, nil} {
		if err := WriteRecord(path, r); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadRecord(path); err != nil || !reflect.DeepEqual(got, r) {
			t.Errorf("got %+v and %v, want %+v", got, err, r)
		}
	}
	longest := format1 + strings.Repeat(" ", maxRecordSize-len(format1))
	for text, problem := range map[string]string{
		format1: "<nil>", longest: "<nil>", longest + " ": "sheaf.bridge", format1[:20]: "damaged",
		`{"version": 2}`: "version 2 needs a newer sheaf", `{"version": 1, "broker": "h:1"}`: "valid broker or port",
	} {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadRecord(path); !strings.Contains(fmt.Sprint(err), problem) || err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("%.40s: got %+v and %v", text, got, err)
		}
	}
}

func FuzzRecord(f *testing.F) {
	f.Add(format1)
	f.Fuzz(func(t *testing.T, text string) {
		if r, err := parseRecord([]byte(text)); err == nil && r.Address().Port() == 0 {
			t.Errorf("got %+v", r)
		}
	})
}
