// Package mosquitto reads the configuration of a mosquitto broker, and derives from it a further
// listener that gives no client more access than it has already. It also writes the file for a bridge
// that stores and forwards, and finds its queue in the database. It follows the parsers of releases 2.0 and 2.1.
//
// Limitations: it does not read the files that the configuration names, such as passwords and ACLs, and
// it cannot know about options on mosquitto's command line.
package mosquitto

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"sheaf/internal/base/boundedfile"
)

const (
	// MainFile is where the packages keep the configuration.
	MainFile = "/etc/mosquitto/mosquitto.conf"
	// MaxFileSize and maxFiles bound what is read. A configuration beyond them counts as unreadable.
	MaxFileSize = 1 << 20
	maxFiles    = 256
)

// An Option is one line of the configuration.
type Option struct{ File, Name, Value string }

// Is reports whether the option has a name and a value.
func (o Option) Is(name, value string) bool { return o.Name == name && o.Value == value }

// Options holds lines in the order in which mosquitto reads them.
type Options []Option

// Get returns the last value of an option, or "".
func (all Options) Get(name string) string {
	for _, o := range slices.Backward(all) {
		if o.Name == name {
			return o.Value
		}
	}
	return ""
}

// Has reports whether any of the named options is present.
func (all Options) Has(names ...string) bool { return len(all.only(names)) > 0 }

// number returns the value of a numeric option, or 0.
func (all Options) number(name string) int {
	word, _, _ := strings.Cut(all.Get(name), " ")
	n, _ := strconv.Atoi(word)
	return max(n, 0)
}

// isTrue reports whether a Boolean option is set.
func (all Options) isTrue(name string) bool {
	word, _, _ := strings.Cut(all.Get(name), " ")
	return word == "true" || word == "1"
}

func (all Options) only(names []string) Options {
	return slices.DeleteFunc(slices.Clone(all), func(o Option) bool { return !slices.Contains(names, o.Name) })
}

func (all Options) lines() (lines []string) {
	for _, o := range all {
		lines = append(lines, o.Name+" "+o.Value)
	}
	return lines
}

// parse returns the options in the text of a file.
func parse(file, text string) (options Options) {
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		end := strings.IndexFunc(line+" ", unicode.IsSpace)
		options = append(options, Option{file, line[:end], strings.TrimSpace(line[end:])})
	}
	return options
}

// A Config is the content of MainFile and of the directories that it includes.
type Config struct {
	// Options has the lines of an included file after the include_dir line that names its directory.
	Options Options
	// Files lists the files that exist, also those that could not be read.
	Files []string
	// Err is the first failure to read a file that exists. Options is then incomplete.
	Err  error
	root string
}

// Read reads the configuration. root is prepended to all paths.
func Read(root string) *Config { return ReadMain(root, MainFile) }

// ReadMain is like [Read] for a broker that is started with another file than MainFile.
func ReadMain(root, main string) *Config {
	c := &Config{root: root}
	for _, o := range c.readFile(main) {
		c.Options = append(c.Options, o)
		if o.Name == "include_dir" { // mosquitto ignores this option in other files.
			c.Include(o.Value)
		}
	}
	return c
}

// Include adds the files of a directory that have not been read yet.
func (c *Config) Include(dir string) {
	entries, err := os.ReadDir(filepath.Join("/", c.root, dir))
	c.note(err)
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return compareNames(a.Name(), b.Name()) })
	for _, e := range entries {
		if file := path.Join("/", dir, e.Name()); path.Ext(file) == ".conf" && !slices.Contains(c.Files, file) {
			c.Options = append(c.Options, c.readFile(file)...)
		}
	}
}

func (c *Config) readFile(file string) Options {
	if len(c.Files) == maxFiles {
		c.note(fmt.Errorf("%s includes too many files", MainFile))
		return nil
	}
	text, err := boundedfile.Read(filepath.Join("/", c.root, file), MaxFileSize)
	c.note(err)
	if !errors.Is(err, fs.ErrNotExist) {
		c.Files = append(c.Files, file)
	}
	return parse(file, string(text))
}

func (c *Config) note(err error) {
	if c.Err == nil && !errors.Is(err, fs.ErrNotExist) {
		c.Err = err
	}
}

// User returns the account under which mosquitto reads its password files.
func (c *Config) User() string { return cmp.Or(c.Options.Get("user"), "mosquitto") }

// compareNames orders the files of a directory as mosquitto does: A, a, B, b.
func compareNames(a, b string) int {
	return slices.CompareFunc([]rune(a), []rune(b), func(x, y rune) int {
		if d := unicode.ToUpper(x) - unicode.ToUpper(y); d != 0 {
			return int(d)
		}
		return int(x - y)
	})
}

// NewFile returns a path for a new file that mosquitto would read after the options that a listener
// depends on. It returns "" if there is none, in which case only the end of MainFile will do.
func (c *Config) NewFile(names ...string) string {
	for i, include := range c.Options {
		if include.Name != "include_dir" || include.File != MainFile {
			continue
		}
		dir := path.Join("/", include.Value)
		for _, name := range names {
			tooLate := slices.ContainsFunc(c.Options[i:].only([]string{"per_listener_settings", "plugin_load"}),
				func(o Option) bool {
					return o.File == MainFile || path.Dir(o.File) != dir || compareNames(path.Base(o.File), name) > 0
				})
			if file := path.Join(dir, name); !tooLate && !slices.Contains(c.Files, file) {
				return file
			}
		}
	}
	return ""
}
