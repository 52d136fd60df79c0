package main

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// vectors prints the golden vectors under dir. A vector is a block with a
// "name:" line and at least one "hex:" line. The output is sorted by name, so
// moving a vector to another file does not change it.
func vectors(out io.Writer, dir string) error {
	var lines []string
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || filepath.Base(filepath.Dir(path)) != "testdata" || filepath.Ext(path) != ".txt" {
			return err
		}
		text, err := os.ReadFile(path)
		for block := range bytes.SplitSeq(text, []byte("\n\n")) {
			name := field(block, "name: ")
			hex := field(block, "hex:")
			if len(name) == 1 && len(hex) > 0 {
				lines = append(lines, fmt.Sprintf("vector\t%s\t%s\n", name[0], strings.Join(hex, " ")))
			}
		}
		return err
	})
	slices.Sort(lines)
	for _, line := range lines {
		if _, err := io.WriteString(out, line); err != nil {
			return err
		}
	}
	return err
}

// field returns the values of the lines that start with key.
func field(block []byte, key string) (values []string) {
	for line := range strings.Lines(string(block)) {
		if v, ok := strings.CutPrefix(line, key); ok {
			values = append(values, strings.TrimSpace(v))
		}
	}
	return values
}
