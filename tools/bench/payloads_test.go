package main

import (
	"slices"
	"testing"
)

func TestPayloads(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	all, err := measurePayloads(3)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range all {
		if p.Sheaf <= 0 || p.Zstd19 <= 0 || p.Zstd19 > p.Plain {
			t.Errorf("implausible sizes: %+v", p)
		}
	}
	if missed := missedPayloads(all); len(missed) > 0 {
		t.Errorf("the payloads miss these targets: %v", missed)
	}
}

func TestMissedPayloads(t *testing.T) {
	got := missedPayloads([]Payload{
		{Name: "a", Structured: true, Zstd3: 200, Zstd19: 100, Sheaf: 101},
		{Name: "b", Zstd3: 200, Zstd19: 100, Sheaf: 229},
		{Name: "c", Zstd3: 200, Zstd19: 100, Sheaf: 231},
	})
	if want := []string{"a: 101 B, must 100 B", "c: 231 B, must 230 B"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
