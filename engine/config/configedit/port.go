package configedit

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"github.com/pelletier/go-toml/v2/unstable"

	"sheaf/engine/config"
	"sheaf/internal/base/durable"
	"sheaf/internal/base/usertext"
)

// In a port directory, each port is a file. In a configuration file, a port is a table that is
// appended or removed without changing any other line.

// A portTable is the TOML form of a port. The required key comes last, so that a truncated port is
// invalid instead of losing its fixed addresses.
type portTable struct {
	Name    string   `toml:"name,omitempty"`
	User    string   `toml:"user,omitempty"`
	Dial    bool     `toml:"dial,omitempty"`
	MAC     string   `toml:"mac,omitempty"`
	Address []string `toml:"address,omitempty"`
	CID     uint32   `toml:"cid,omitempty"`
	At      string   `toml:"at"`
}

// marshalPort returns a port as TOML. It includes the name if named is true.
func marshalPort(p *config.VMPort, named bool) (string, error) {
	t := portTable{At: p.At, User: p.User, Dial: p.Dial, MAC: p.MAC, CID: p.CID}
	if named {
		t.Name = p.Name
	}
	for _, a := range p.Addresses() {
		t.Address = append(t.Address, a.String())
	}
	b, err := toml.Marshal(t)
	return string(b), err
}

// AddPort writes a port to a port directory or a configuration file. If the port is there
// already, it only gets the user that it lacks.
func AddPort(path string, p *config.VMPort) error {
	if isDirectory(path) {
		return savePortFile(filepath.Join(path, p.Name+".toml"), p)
	}
	b, cfg, err := readPorts(path)
	if err != nil {
		return err
	}
	if i := portIndex(cfg, p.Name); i >= 0 {
		if isSameButForUser(cfg.VM.Ports[i], p) {
			return SetPortUser(path, p.Name, p.User)
		}
		return fmt.Errorf("%w: %s has a different [[vm.port]] %q: change it by hand", config.ErrConfig, path, p.Name)
	}
	text, err := marshalPort(p, true)
	if err != nil {
		return err
	}
	before := strings.TrimRight(string(b), "\n")
	text = before + "\n\n[[vm.port]]\n" + text
	// Parsing the result guards against layouts that the edit does not handle.
	again, err := config.Parse([]byte(text))
	if err != nil || len(again.VM.Ports) != len(cfg.VM.Ports)+1 || !again.VM.Ports[len(cfg.VM.Ports)].Same(p) {
		return fmt.Errorf("%w: %s: could not add [[vm.port]] %q; do it by hand", config.ErrConfig, path, p.Name)
	}
	return Replace(path, []byte(text))
}

func isSameButForUser(have config.VMPort, p *config.VMPort) bool {
	have.User = p.User
	return have.Same(p)
}

// SetPortUser adds the user key to a port in a port directory or a configuration file, and changes no other line.
// It does nothing if the user is empty, or if the port has that user already.
func SetPortUser(path, name, user string) error {
	if user == "" {
		return nil
	}
	line, err := toml.Marshal(map[string]string{"user": user})
	if err != nil {
		return err
	}
	edit := tableWithLine
	if isDirectory(path) {
		path = filepath.Join(path, name+".toml")
		edit = portFileWithLine
	}
	old, text, err := edit(path, name, string(line))
	switch {
	case err != nil, old == user:
		return err
	case text == "":
		return fmt.Errorf("%w: %s: could not give port %q the key user = %q; do it by hand",
			config.ErrConfig, path, name, user)
	}
	return Replace(path, []byte(text))
}

// tableWithLine returns the user of a [[vm.port]], and the configuration with a further line in that table. The text
// is empty if the line does not fit there.
func tableWithLine(path, name, line string) (user, text string, err error) {
	b, cfg, err := readPorts(path)
	if err != nil {
		return "", "", err
	}
	i := portIndex(cfg, name)
	if i < 0 {
		return "", "", fmt.Errorf("%w: %s has no [[vm.port]] %q", config.ErrConfig, path, name)
	}
	user = cfg.VM.Ports[i].User
	from, _, ok := findPortTable(string(b), i)
	if !ok {
		return user, "", nil
	}
	header, rest, _ := strings.Cut(string(b[from:]), "\n")
	text = string(b[:from]) + header + "\n" + line + rest
	if _, err := config.Parse([]byte(text)); err != nil {
		return user, "", nil
	}
	return user, text, nil
}

// portFileWithLine is like tableWithLine for a port's own file.
func portFileWithLine(path, _, line string) (user, text string, err error) {
	p, err := config.LoadPort(path)
	if err != nil {
		return "", "", err
	}
	b, err := usertext.ReadFile(path, config.MaxPortFileSize)
	if err != nil {
		return "", "", err
	}
	text = line + string(b)
	if p.Dial || len(text) > config.MaxPortFileSize || toml.Unmarshal([]byte(text), new(map[string]any)) != nil {
		return p.User, "", nil
	}
	return p.User, text, nil
}

// RemovePort removes a port from a port directory or a configuration file, if it is present.
func RemovePort(path, name string) error {
	if isDirectory(path) {
		return removePortFile(filepath.Join(path, name+".toml"))
	}
	b, cfg, err := readPorts(path)
	if err != nil {
		return err
	}
	i := portIndex(cfg, name)
	if i < 0 {
		return nil
	}
	text, ok := withoutPort(string(b), i)
	if ok {
		again, err := config.Parse([]byte(text))
		ok = err == nil && len(again.VM.Ports) == len(cfg.VM.Ports)-1 && portIndex(again, name) < 0
	}
	if !ok {
		return fmt.Errorf("%w: %s: could not remove [[vm.port]] %q; do it by hand", config.ErrConfig, path, name)
	}
	return Replace(path, []byte(text))
}

// isDirectory reports whether path is a directory.
func isDirectory(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// readPorts reads a configuration file that has guests.
func readPorts(path string) ([]byte, *config.Config, error) {
	b, err := usertext.ReadFile(path, config.MaxFileSize)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", config.ErrConfig, err)
	}
	cfg, err := config.Parse(b)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	if cfg.VM == nil {
		return nil, nil, fmt.Errorf("%w: %s has no [vm]", config.ErrConfig, path)
	}
	return b, cfg, nil
}

// portIndex returns the index of the named [[vm.port]], or -1.
func portIndex(cfg *config.Config, name string) int {
	return slices.IndexFunc(cfg.VM.Ports, func(p config.VMPort) bool { return p.Name == name })
}

// savePortFile writes a port to a file of its own.
func savePortFile(path string, p *config.VMPort) error {
	have, err := config.LoadPort(path)
	switch {
	case err == nil && isSameButForUser(have, p):
		return SetPortUser(filepath.Dir(path), p.Name, p.User)
	case !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%s already exists and describes a different port: change it by hand", path)
	}
	text, err := marshalPort(p, false)
	if err != nil {
		return err
	}
	return durable.Create(path, []byte(text), durable.Public)
}

// IsSavedPort reports whether a port's own file is as this package writes it.
func IsSavedPort(path string) bool {
	p, err := config.LoadPort(path)
	if err != nil {
		return false
	}
	want, err := marshalPort(&p, false)
	have, _ := usertext.ReadFile(path, config.MaxPortFileSize) // It has just been read.
	return err == nil && string(have) == want
}

// removePortFile removes a port's own file, if it exists. It spares any other file of that name, such as a
// configuration in a directory that was taken for the ports'.
func removePortFile(path string) error {
	b, err := usertext.ReadFile(path, config.MaxPortFileSize)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var port struct{ At string }
	if toml.Unmarshal(b, &port) != nil || port.At == "" {
		return fmt.Errorf("%s does not describe a port, so it was not removed", path)
	}
	return durable.Remove(path)
}

// findPortTable returns where the lines of the i-th [[vm.port]] and of the next table begin.
func findPortTable(text string, i int) (from, to int, ok bool) {
	var p unstable.Parser
	p.Reset([]byte(text))
	from = -1
	to = len(text)
	n := 0
	for p.NextExpression() {
		e := p.Expression()
		if e.Kind != unstable.Table && e.Kind != unstable.ArrayTable {
			continue
		}
		key := e.Key()
		key.Next()
		start := strings.LastIndexByte(text[:key.Node().Raw.Offset], '\n') + 1
		if from >= 0 {
			to = start
			break
		}
		if e.Kind == unstable.ArrayTable && isPortKey(e) {
			if n == i {
				from = start
			}
			n++
		}
	}
	return from, to, from >= 0
}

// withoutPort removes the i-th [[vm.port]] from the text and reports whether it was found.
// Comments after its last key are kept, because they belong to the next table.
func withoutPort(text string, i int) (string, bool) {
	from, to, ok := findPortTable(text, i)
	if !ok {
		return "", false
	}
	lines := strings.SplitAfter(text[from:to], "\n")
	last := len(lines)
	for last > 1 {
		if line := strings.TrimSpace(lines[last-1]); line != "" && !strings.HasPrefix(line, "#") {
			break
		}
		last--
	}
	rest := strings.Join(lines[last:], "") + text[to:]
	before := text[:from]
	if strings.HasSuffix(before, "\n\n") { // Keep one blank line between tables and none at the end.
		rest = strings.TrimPrefix(rest, "\n")
		if rest == "" {
			before = before[:len(before)-1]
		}
	}
	return before + rest, true
}

// isPortKey reports whether the key of a table is vm.port.
func isPortKey(n *unstable.Node) bool {
	key := n.Key()
	return key.Next() && strings.EqualFold(string(key.Node().Data), "vm") &&
		key.Next() && strings.EqualFold(string(key.Node().Data), "port") && key.IsLast()
}
