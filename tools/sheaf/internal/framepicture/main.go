//go:build !slim

// Framepicture draws the README's picture of one frame. It reads the output of "sheaf inspect --json --frame N" from
// standard input, and writes SVG. "make generate WHAT=picture" runs it.
//
// The frame must hold one message for several flows. All text stands on filled boxes, so that the picture can be
// read on a page of any colour.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"sheaf/tools/internal/framedesc"
)

func main() {
	if err := run(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "framepicture:", err)
		os.Exit(1)
	}
}

func run(in io.Reader, out io.Writer) error {
	var f framedesc.Frame
	if err := json.NewDecoder(in).Decode(&f); err != nil {
		return fmt.Errorf("reading the output of sheaf inspect --json --frame N: %w", err)
	}
	if len(f.Groups) != 1 || len(f.Groups[0].Messages) != 1 || len(f.Groups[0].Rebuilt) < 3 {
		return errors.New("expected an opened frame with one message for three or more flows, and no other packets")
	}
	_, err := io.WriteString(out, draw(&f))
	return err
}
