package cli

import (
	"fmt"
	"io"

	"sheaf/engine/logs"
)

// Announce prints a line while a gateway starts. A full pipe must not block the start, so the line then follows when
// the reader continues.
func Announce(w io.Writer, line string) {
	queue := logs.NewWriter(w, logs.Text)
	fmt.Fprintln(queue, line)
	queue.Close()
}
