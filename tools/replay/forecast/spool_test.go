package forecast

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	_ "sheaf/internal/testbed/testenv"
)

func TestSpoolKeepsOrderInBoundedMemory(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	s, random := newSpool(), rand.New(rand.NewPCG(1, 2))
	s.limit = 1000
	want := make(map[string][]string)
	for at := range time.Duration(2000) {
		site, record := strconv.Itoa(random.IntN(30)), strings.Repeat(at.String(), random.IntN(9))
		if err := s.add(site, at, []byte(record)); err != nil {
			t.Fatal(err)
		}
		want[site] = append(want[site], fmt.Sprint(at, record))
		held := 0
		for _, q := range s.sites {
			held += len(q.tail)
		}
		if held > s.limit {
			t.Fatalf("the spool holds %d bytes", held)
		}
	}
	for site := range want {
		var got []string
		for c := s.open(site); c.more(); {
			at, record, err := c.next()
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, fmt.Sprint(at, string(record)))
		}
		if !slices.Equal(got, want[site]) {
			t.Errorf("site %s: got %q, want %q", site, got, want[site])
		}
	}
	s.close()
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("%v was left behind", left)
	}
}

func TestSpoolLimits(t *testing.T) {
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "absent"))
	s := newSpool()
	defer s.close()
	add := func(site, want string) {
		if err := s.add(site, 0, nil); !strings.Contains(fmt.Sprint(err), want) {
			t.Fatalf("site %q: got %v, want %s", site, err, want)
		}
	}
	add(strings.Repeat("x", maxSiteName), "<nil>")
	add(strings.Repeat("x", maxSiteName+1), "more than 256 bytes")
	for i := range maxSites - 1 {
		add(strconv.Itoa(i), "<nil>")
	}
	add("another", "more than 100000 sites")
	s.limit = s.buffered + recordHeader
	add("0", "<nil>")
	add("0", "set TMPDIR")
}
