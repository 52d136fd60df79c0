package versioned

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/durable"
	_ "sheaf/internal/testbed/testenv"
)

type sample struct {
	Version `json:"version"`
	Address netip.Addr `json:"address"`
}

var sampleFormat = Format{Version: 2, MaxSize: 64}

func parseSample(text []byte) (s sample, err error) {
	err = sampleFormat.Unmarshal(text, &s)
	return s, err
}

func TestUnmarshal(t *testing.T) {
	const newer = "format version 3 needs a newer sheaf; this one reads up to version 2"
	for text, want := range map[string]string{
		`{"version":1,"address":"::1"}`: "<nil>",
		`{"version":2,"unknown":[]}`:    "<nil>",
		`{"version":3}`:                 newer,
		`{"version":3,"address":[]}`:    newer,
		`{"address":"x","version":3}`:   newer,
		`{"version":2,"address":[]}`:    "cannot unmarshal array",
		`{"version":"3"}`:               "cannot unmarshal string",
		`{"version":3`:                  "unexpected end",
		`{"version":0}`:                 "no valid version",
		`{"version":-1}`:                "no valid version",
		`{"address":"::1"}`:             "no valid version",
		`null`:                          "no valid version",
	} {
		_, err := parseSample([]byte(text))
		if !strings.Contains(fmt.Sprint(err), want) || errors.Is(err, ErrNewer) != (want == newer) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}

func TestLayouts(t *testing.T) {
	for layout, want := range map[Layout]string{
		Compact:  `{"version":2,"address":"::1"}`,
		Line:     `{"version":2,"address":"::1"}` + "\n",
		Indented: "{\n\t\"version\": 2,\n\t\"address\": \"::1\"\n}\n",
	} {
		f := Format{Version: 2, Layout: layout}
		if got, err := f.Marshal(&sample{Version: 1, Address: netip.IPv6Loopback()}); string(got) != want {
			t.Errorf("layout %d: got %q and %v, want %q", layout, got, err, want)
		}
	}
}

func TestRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "record")
	read := func(text string) (sample, error) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return sampleFormat.Read(path, parseSample)
	}

	if _, err := sampleFormat.Read(path, parseSample); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file: got %v, want %v", err, fs.ErrNotExist)
	}
	longest := fmt.Sprintf("%-*s", sampleFormat.MaxSize, `{"version":2,"address":"::1"}`)
	if s, err := read(longest); !s.Address.IsLoopback() {
		t.Errorf("a file at the limit: got %v and %v, want its address", s, err)
	}
	if _, err := read(longest + " "); !errors.As(err, new(*boundedfile.TooLargeError)) {
		t.Errorf("a file past the limit: got %v, want a TooLargeError", err)
	}
	s, err := read(`{"version":3,"address":"::1"}`)
	if s != (sample{}) || !errors.Is(err, ErrNewer) || !strings.HasPrefix(err.Error(), path+": ") {
		t.Errorf("a newer file: got %v and %v, want no content, and ErrNewer after the path", s, err)
	}
}

func TestWrite(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state", "record")
	if err := sampleFormat.Write(path, new(sample)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without a mode for the directory: got %v, want %v", err, fs.ErrNotExist)
	}

	for want, permit := range map[fs.FileMode]durable.Permit{0o600: nil, 0o644: durable.Public} {
		f := Format{Version: 2, DirMode: 0o700, Permit: permit}
		if err := f.Write(path, new(sample)); err != nil {
			t.Fatal(err)
		}
		if s, err := sampleFormat.Read(path, parseSample); s.Version != 2 {
			t.Errorf("read %v and %v, want version 2", s, err)
		}
		for name, mode := range map[string]fs.FileMode{path: want, filepath.Dir(path): 0o700} {
			if info, _ := os.Stat(name); info.Mode().Perm() != mode {
				t.Errorf("%s has the mode %v, want %v", name, info.Mode().Perm(), mode)
			}
		}
	}
}

func FuzzUnmarshal(f *testing.F) {
	f.Add([]byte(`{"version":1,"address":"::1"}`))
	f.Add([]byte(`{"version":3,"address":[]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if s, err := parseSample(text); err == nil && s.Version != 1 && s.Version != 2 {
			t.Errorf("version %d was accepted", s.Version)
		}
	})
}
