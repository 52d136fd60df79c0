package setkeys

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"sheaf/engine/config"
)

// adopt makes a change as "sheaf set" does, and returns the file without saving it.
func (h testHub) adopt(site, argument string) (*File, error) {
	change, err := ParseSet(argument)
	if err != nil {
		return nil, err
	}
	f := h.open(Scope{Site: site})
	f.IncludeSites([]config.Peer{*h.open(Scope{Site: "file"}).peer, *h.open(Scope{Site: "table"}).peer})
	return f, f.Change([]Change{change})
}

// adopted returns the lists of the fleet and of both sites. An asterisk marks a site's own list.
func (h testHub) adopted() string {
	all := fmt.Sprint(h.open(Scope{}).Adopted())
	for _, site := range []string{"file", "table"} {
		f := h.open(Scope{Site: site})
		all += fmt.Sprint(" ", f.Adopted())
		if Overrides(f.peer, KeyAdopt) {
			all += "*"
		}
	}
	return all
}

func TestPilotRollOutAndWayBack(t *testing.T) {
	h := newTestHub(t, "")
	for _, step := range []struct{ site, argument, want string }{
		{"file", "adopt+=A.test.:1", "[] [a.test:1]* []"},
		{"table", "adopt+=tcp://b.test:2", "[] [a.test:1]* [b.test:2]*"},
		{"", "adopt+=a.test:1", "[a.test:1] [a.test:1] [b.test:2 a.test:1]*"},
		{"file", "adopt-=a.test:01", "[a.test:1] []* [b.test:2 a.test:1]*"},
		{"", "adopt+=a.test:1,c.test:3", "[a.test:1 c.test:3] [c.test:3]* [b.test:2 a.test:1 c.test:3]*"},
		{"", "adopt-=b.test:2", "[a.test:1 c.test:3] [c.test:3]* [a.test:1 c.test:3]"},
		{"", "adopt-=a.test:1 c.test:3", "[] [] []"},
	} {
		f, err := h.adopt(step.site, step.argument)
		h.must(err)
		h.must(f.Save())
		if got := h.adopted(); got != step.want {
			t.Fatalf("%+v gives %s", step, got)
		}
	}
	for _, site := range []string{"", "file"} {
		if text := h.open(Scope{Site: site}).text; strings.Contains(text, "adopt") {
			t.Errorf("the way back leaves\n%s", text)
		}
	}
}

func TestAdoptMistakes(t *testing.T) {
	h := newTestHub(t, "")
	var full []string
	for port := range 16 {
		full = append(full, fmt.Sprint("a.test:", port+1))
	}
	f, err := h.adopt("", "adopt="+strings.Join(full, ","))
	h.must(err)
	h.must(f.Save())
	for argument, want := range map[string]string{
		"adopt+=a.test:17":              "at most 16",
		"adopt+=a.test":                 "HOST:PORT",
		"adopt+=tcp://me:secret@a.test": "HOST:PORT",
		"adopt-=b.test:1":               "not in the list",
	} {
		if _, err := h.adopt("", argument); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v, want %q", argument, err, want)
		}
	}
	if err := h.change(Scope{Local: true}, "adopt+=a.test:1"); !errors.Is(err, errOnlyHubAdopts) {
		t.Errorf("--local: %v", err)
	}
}

func TestFailedRollOutRestoresEveryFile(t *testing.T) {
	h := newTestHub(t, "")
	h.must(h.change(Scope{Site: "file"}, "adopt+=a.test:1"))
	before := h.adopted()
	f, err := h.adopt("", "adopt+=a.test:1")
	h.must(err)
	if err := f.Commit(func() error { return os.ErrClosed }); !errors.Is(err, os.ErrClosed) || h.adopted() != before {
		t.Errorf("a failed reload gives %v and leaves %s", err, h.adopted())
	}
	h.must(h.change(Scope{Site: "file"}, "window=1s"))
	if err := f.Save(); err == nil || h.adopted() != before {
		t.Errorf("a peer file that has changed meanwhile gives %v and leaves %s", err, h.adopted())
	}
}

// Comparing each item with all others took many seconds. The allocations stand in for that time.
func TestHugeListsAreRefusedInLinearTime(t *testing.T) {
	const items, allocationsPerItem = 5000, 200
	h := newTestHub(t, "")
	for key, format := range map[string]string{"adopt": "b.test:%d", "reach": "10.4.0.1:%d", "routes": "fd00::%d", "protocols": "mqtt@%d"} {
		var list []string
		for i := range items {
			list = append(list, fmt.Sprintf(format, i+1))
		}
		var err error
		allocations := testing.AllocsPerRun(1, func() { _, err = h.adopt("", key+"+="+strings.Join(list, ",")) })
		if !strings.Contains(fmt.Sprint(err), "at most") || allocations > items*allocationsPerItem {
			t.Errorf("%s: %v allocations, and the error %v", key, allocations, err)
		}
	}
}

func TestRepetitionsDoNotCountAgainstTheLimit(t *testing.T) {
	h := newTestHub(t, "")
	f, err := h.adopt("", "adopt+="+strings.Repeat("b.test:1,B.test:01,", 2500))
	if err != nil || len(f.Adopted()) != 1 {
		t.Errorf("the error is %v", err)
	}
}
