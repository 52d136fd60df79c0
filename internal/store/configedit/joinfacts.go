package configedit

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"sheaf/engine/config"
	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/durable"
	"sheaf/internal/base/usertext"
)

// joinFactsVersion is the version of the file's format. A release that adds a field keeps it.
const joinFactsVersion = 1

// JoinFacts holds what join has learnt from the hub, and the gateway has no use for. Join stores the facts beside the
// configuration. It also writes them as comments, which is where sheaf 0.5.0 and earlier look for them.
type JoinFacts struct {
	Name string `json:"name"` // Name is what the hub calls the site.
	// Invitation and Key identify the token and the site's key, so that a repeated join recognises its configuration.
	Invitation string `json:"invitation"`
	Key        string `json:"key"`
	// Note is nil if the configuration is older than that record.
	Note *JoinNote `json:"invited,omitempty"`
}

type storedJoinFacts struct {
	Version int `json:"version"`
	JoinFacts
}

// JoinFactsPath returns the file with the facts for a configuration file.
func JoinFactsPath(configFile string) string {
	return strings.TrimSuffix(configFile, filepath.Ext(configFile)) + ".join"
}

// ReadJoinFacts returns the stored facts of a configuration file, or else those in its comments. They are zero if join
// has not written the configuration. If the stored file is unusable, the comments' facts are returned with the error.
func ReadJoinFacts(configFile string) (JoinFacts, error) {
	path := JoinFactsPath(configFile)
	stored, err := boundedfile.Read(path, config.MaxFileSize)
	if err == nil {
		var facts JoinFacts
		if facts, err = parseJoinFacts(stored); err == nil {
			return facts, nil
		}
		err = fmt.Errorf("%s: %w", path, err)
	} else if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	text, _ := usertext.ReadFile(configFile, config.MaxFileSize) // Whoever loads the configuration reports that error.
	return parseComments(string(text)), err
}

func parseJoinFacts(b []byte) (JoinFacts, error) {
	var stored storedJoinFacts
	if err := json.Unmarshal(b, &stored); err != nil {
		return JoinFacts{}, fmt.Errorf(`the file is damaged (%w); delete it, and run "sheaf join" again`, err)
	}
	if stored.Version != joinFactsVersion {
		return JoinFacts{}, fmt.Errorf("this release of sheaf cannot read format %d", stored.Version)
	}
	return stored.JoinFacts, nil
}

// Store writes the facts beside a configuration file, unless they are there already. They hold no secret.
func (f JoinFacts) Store(configFile string) error {
	text, _ := json.MarshalIndent(storedJoinFacts{joinFactsVersion, f}, "", "\t") // This type cannot fail.
	text = append(text, '\n')
	path := JoinFactsPath(configFile)
	if old, _ := boundedfile.Read(path, config.MaxFileSize); string(old) == string(text) {
		return nil
	}
	return durable.Replace(path, text, durable.Public)
}

// Invited returns Note, or the zero value.
func (f JoinFacts) Invited() JoinNote {
	if f.Note == nil {
		return JoinNote{}
	}
	return *f.Note
}
