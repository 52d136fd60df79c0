package replay

import (
	"fmt"
	"io"

	"sheaf/engine/keylog"
	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/usertext"
	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/base/display"
)

// maxKeyLog is the size limit of a key log in bytes. It allows 1 KiB for each connection that a
// store can hold.
const maxKeyLog = keylog.DefaultConnections << 10

// keyLogs holds the contents of the --keylog files, in order.
type keyLogs []keyLog

type keyLog struct {
	name string
	text []byte
}

// readKeyLogs reads the files. Its errors never quote their contents.
func readKeyLogs(files []string) (all keyLogs, err error) {
	for _, name := range files {
		text, err := boundedfile.Read(name, maxKeyLog)
		if err != nil {
			all.clear()
			return nil, fmt.Errorf("--keylog: %w", err)
		}
		all = append(all, keyLog{name, usertext.Decode(text)})
	}
	return all, nil
}

// clear clears the secrets.
func (k keyLogs) clear() {
	for _, log := range k {
		clear(log.text)
	}
}

// store returns a store with the keys from the key logs.
func (k keyLogs) store() *keylog.Store {
	s := keylog.NewStore(0)
	for _, log := range k {
		s.AddFile(log.name, log.text)
	}
	return s
}

// secretsOf returns a store's statistics, or nil if it received nothing.
func secretsOf(s *keylog.Store) *replay.SecretsReport {
	n := s.Stats()
	if n.Connections+n.Bad == 0 {
		return nil
	}
	return &replay.SecretsReport{
		Connections:  n.Connections,
		Met:          n.Asked,
		Evicted:      n.Evicted,
		BadLines:     n.Bad,
		FirstBadLine: s.FirstBadLine(),
	}
}

// writeSecrets writes hints about unusable session keys.
func writeSecrets(w io.Writer, s *replay.SecretsReport) {
	if s == nil {
		return
	}
	if s.BadLines > 0 {
		fmt.Fprintf(w, "\n  hint: %s in the key logs could not be parsed.\n  %s\n",
			display.Count(s.BadLines, "line"), display.Escape(s.FirstBadLine))
	}
	if s.Evicted > 0 {
		fmt.Fprintf(w, "\n  hint: the session keys of %s were evicted because the key store was full.\n",
			display.Count(s.Evicted, "connection"))
	}
	if s.Met == 0 && s.Connections > 0 {
		fmt.Fprintf(w, "\n  hint: there are session keys for %s, but the capture has no matching\n  ClientHello. "+
			"Start capturing before the clients connect.\n",
			display.Count(s.Connections, "connection"))
	}
}
