package configedit

import (
	"os"
	"path/filepath"

	"github.com/pelletier/go-toml/v2"

	"sheaf/engine/config"
	"sheaf/engine/config/tomlsize"
	"sheaf/internal/base/usertext"
)

// A Sibling is another configuration file in the directory of a gateway's own. It holds the paths of that file
// and of its key.
type Sibling struct{ File, Key string }

// Siblings returns the siblings of a file, which need not exist. A sibling may have invalid settings.
func Siblings(file string) (all []Sibling) {
	for _, path := range SiblingCandidates(file) {
		if key := KeyPathOf(path); key != "" {
			all = append(all, Sibling{File: path, Key: key})
		}
	}
	return all
}

// SiblingCandidates returns the other files in a file's directory whose names end in ".toml" or in its own
// extension. That leaves out most backups.
func SiblingCandidates(file string) (all []string) {
	entries, _ := os.ReadDir(filepath.Dir(file)) // A new directory has no siblings.
	for _, e := range entries {
		extension := filepath.Ext(e.Name())
		if e.Name() != filepath.Base(file) && (extension == ".toml" || extension == filepath.Ext(file)) {
			all = append(all, filepath.Join(filepath.Dir(file), e.Name()))
		}
	}
	return all
}

// KeyPathOf returns the path of a configuration file's key, or "" for any other file.
func KeyPathOf(file string) string {
	var only struct{ Key string }
	if text := []byte(ReadText(file)); tomlsize.Check(text) != nil || toml.Unmarshal(text, &only) != nil {
		return ""
	}
	if only.Key == "" || filepath.IsAbs(only.Key) {
		return only.Key
	}
	return filepath.Join(filepath.Dir(file), only.Key)
}

// ReadText returns the text of a file, or "" unless it is a regular one that can be read.
func ReadText(file string) string {
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	text, _ := usertext.ReadFile(file, config.MaxFileSize)
	return string(text)
}

// Uses reports whether the sibling's key is the given file.
func (s Sibling) Uses(key string) bool {
	own, ownErr := os.Stat(s.Key)
	other, otherErr := os.Stat(key)
	return s.Key == key || (ownErr == nil && otherErr == nil && os.SameFile(own, other))
}
