package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestFeeds(t *testing.T) {
	dir := t.TempDir()
	if _, err := measureFeeds(dir); err == nil {
		t.Error("a folder without logs was accepted")
	}
	var log []byte
	for i := range 500 {
		log = fmt.Appendf(log, `{"t":%f,"dev":"%d","topic":"a/b","payload":"%03d"}`+"\n", float64(i)*0.017, i%3, i)
	}
	if err := os.WriteFile(filepath.Join(dir, "counter.jsonl"), log, 0o600); err != nil {
		t.Fatal(err)
	}
	all, err := measureFeeds(dir)
	if err != nil {
		t.Fatal(err)
	}
	const plain = 52 + 10 + 52 // This is the size of a segment with one PUBLISH, and of its ACK.
	if f := all[0]; f.Name != "counter" || f.Plain != plain || f.Bodies <= 0 || f.Speed <= 0 || len(missedFeeds(all)) > 0 {
		t.Errorf("got %+v, which misses %q", f, missedFeeds(all))
	}
}

func TestMissedFeeds(t *testing.T) {
	got := missedFeeds([]Feed{{Name: "a", Bridge: 100, Link: []float64{100, 50, 51, 52}}})
	want := []string{"a: 52.0 B with a window of 500ms, but 50.0 B with a shorter one", "below the bridge on only 0 of 1 feeds"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
