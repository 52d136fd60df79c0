package main

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	_ "sheaf/internal/testbed/testenv"
)

// The demo is interrupted after 100 messages and must still deliver all of them.
func TestDemo(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	f, err := Run(ctx, Config{
		Subscribers: 20, Publishers: 5, Interval: 100 * time.Millisecond, For: time.Minute,
		Progress: func(f Figures) {
			if f.Published >= 100 {
				cancel()
			}
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	if f.Published < 100 || f.Delivered != f.Published*20 || f.Wrong != 0 {
		t.Errorf("figures %+v", f)
	}
	if f.Setup == 0 || f.Crossed == 0 || f.Crossed*4 > f.Plain {
		t.Errorf("%d bytes crossed for %d", f.Crossed, f.Plain)
	}
	if ctx.Err() == nil {
		t.Error("no progress was reported")
	}
}

// Each mode delivers the site's messages, and split mode carries the connections where it is asked to.
func TestSite(t *testing.T) {
	figures, err := startSite(t.Context(), 2*siteInterval)()
	if err != nil {
		t.Fatal(err)
	}
	for i, f := range figures {
		if f.Published == 0 || f.Delivered != f.Published || f.Crossed == 0 || (f.Split > 0) != (siteModes[i].split != "") {
			t.Errorf("%s: figures %+v", siteModes[i].name, f)
		}
	}
	var out strings.Builder
	printSite(&out, figures)
	wantNarrow(t, out.String())
	if want := fmt.Sprintf("%.1f", quotient(figures[0].Plain, figures[0].Delivered)); !regexp.MustCompile(`without sheaf +\d+ +` + want).MatchString(out.String()) {
		t.Errorf("want %s bytes without sheaf in\n%s", want, &out)
	}
}

func TestOutputEndsWithTheNextStep(t *testing.T) {
	var out strings.Builder
	err := show(t.Context(), Config{Subscribers: 1, Publishers: 1, Interval: time.Second, For: time.Second}, &out)
	if err != nil || !strings.HasSuffix(out.String(), " sheaf demo --tun\n") {
		t.Errorf("%v after\n%s", err, &out)
	}
	wantNarrow(t, out.String())
}

// wantNarrow checks that a text fits a terminal of 80 columns.
func wantNarrow(t *testing.T, text string) {
	t.Helper()
	for line := range strings.SplitSeq(text, "\n") {
		if len(line) > 80 {
			t.Errorf("got a line of %d columns, want at most 80: %s", len(line), line)
		}
	}
}

// It ends with the reader of its output, and takes its folder away.
func TestReaderGoes(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	r.Close()
	defer w.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := show(ctx, Config{Subscribers: 3, Publishers: 1, Interval: time.Second, For: time.Hour}, w); err != nil || ctx.Err() != nil {
		t.Errorf("it ends with %v, %v", err, ctx.Err())
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("it leaves %v behind", left)
	}
}
