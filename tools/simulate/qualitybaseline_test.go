//go:build linux

package simulate

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

const (
	baselineFile = "testdata/quality.json.gz"
	// baselineFormat must be raised when a figure changes its meaning.
	baselineFormat = 1
)

// A baseline holds the figures of a release. It also holds their scenarios, because the scenario of a seed changes
// with its generator.
type baseline struct {
	Format  int
	Release string
	Cases   []qualityCase
}

// A qualityCase is a scenario of one of the generators, and what the release has measured in it.
type qualityCase struct {
	Fleet    *scenario     `json:",omitempty"`
	Adoption *adoptionCase `json:",omitempty"`
	measurement
}

func (c qualityCase) name() string {
	switch {
	case c.Fleet == nil:
		return fmt.Sprint("adoption-", c.Adoption.Seed)
	case c.Fleet.Adoption != nil:
		return fmt.Sprint("adopted-fleet-", c.Fleet.Seed)
	}
	return fmt.Sprint("fleet-", c.Fleet.Seed)
}

func (c qualityCase) String() string {
	if c.Fleet != nil {
		return c.Fleet.String()
	}
	return c.Adoption.String()
}

// generateBaseline returns the scenarios of the generators' first seeds, without figures.
func generateBaseline(seeds uint64) baseline {
	b := baseline{Format: baselineFormat}
	for seed := range seeds {
		b.Cases = append(b.Cases, qualityCase{Fleet: generate(seed)}, qualityCase{Adoption: generateAdoption(seed)})
		b.Cases = append(b.Cases, qualityCase{Fleet: generateAdoptedFleet(seed)})
	}
	return b
}

func (b baseline) store(t *testing.T, path string) {
	var file bytes.Buffer
	compressor, err := gzip.NewWriterLevel(&file, gzip.BestCompression)
	must(err)
	must(json.NewEncoder(compressor).Encode(b))
	must(compressor.Close())
	if err := os.WriteFile(path, file.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}

func loadBaseline(t *testing.T, path string) baseline {
	b, err := readBaseline(path)
	if err != nil {
		t.Fatalf("reading the baseline %s: %v", path, err)
	}
	return b
}

func readBaseline(path string) (b baseline, err error) {
	file, err := os.Open(path)
	if err != nil {
		return b, err
	}
	defer file.Close()
	text, err := gzip.NewReader(file)
	if err != nil {
		return b, err
	}
	decoder := json.NewDecoder(text)
	decoder.DisallowUnknownFields()
	err = decoder.Decode(&b)
	if b.Format != baselineFormat {
		return b, fmt.Errorf("it has format %d instead of %d: run `make generate WHAT=quality` on the release's code", b.Format, baselineFormat)
	}
	return b, err
}

func TestBaselineIsReadAsStored(t *testing.T) {
	path, want := filepath.Join(t.TempDir(), "baseline"), generateBaseline(20)
	want.Release = "1.2.3"
	want.Cases[0].measurement = measurement{Sheaf: figures{Delay: 0.25, Bytes: 1000}, Control: figures{Wills: 2}}
	want.store(t, path)
	if got := loadBaseline(t, path); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	want.Format++
	want.store(t, path)
	if _, err := readBaseline(path); err == nil || !strings.Contains(err.Error(), "format") {
		t.Errorf("another format: %v", err)
	}
}
