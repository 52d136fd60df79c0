package configedit

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"sheaf/engine/config"
	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/durable"
	"sheaf/internal/base/usertext"
	"sheaf/internal/base/versioned"
)

var joinFactsFormat = versioned.Format{
	Version: 1, Layout: versioned.Indented, MaxSize: config.MaxFileSize, Permit: durable.Public,
}

// JoinFacts holds what join has learnt from the hub, and the gateway has no use for. Join stores the facts beside the
// configuration.
type JoinFacts struct {
	Name string `json:"name"` // Name is what the hub calls the site.
	// Invitation and Key identify the token and the site's key, so that a repeated join recognises its configuration.
	Invitation string `json:"invitation"`
	Key        string `json:"key"`
	// Note is nil if join has not recorded it.
	Note *JoinNote `json:"invited,omitempty"`
}

type storedJoinFacts struct {
	versioned.Version `json:"version"`
	JoinFacts
	Written Written `json:"written,omitzero"`
}

// JoinFactsPath returns the file with the facts for a configuration file. A hub's file has the same name as a site's.
func JoinFactsPath(configFile string) string {
	return strings.TrimSuffix(configFile, filepath.Ext(configFile)) + ".join"
}

// ReadJoinFacts returns the stored facts of a configuration file, or else their older form in its comments. They are zero
// if there is neither. If the stored file is unusable, the comments' facts are returned with the error.
func ReadJoinFacts(configFile string) (JoinFacts, error) {
	stored, err := readStored(configFile)
	return stored.JoinFacts, err
}

func readStored(configFile string) (storedJoinFacts, error) {
	stored, err := joinFactsFormat.Read(JoinFactsPath(configFile), parseJoinFacts)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	// A join that has not finished leaves a record of its key, but no facts.
	if stored.JoinFacts == (JoinFacts{}) {
		// Whoever loads the configuration reports that error.
		text, _ := usertext.ReadFile(configFile, config.MaxFileSize)
		stored.JoinFacts = parseComments(string(text))
	}
	return stored, err
}

func parseJoinFacts(b []byte) (stored storedJoinFacts, _ error) {
	switch err := joinFactsFormat.Unmarshal(b, &stored); {
	case errors.Is(err, versioned.ErrNewer):
		return storedJoinFacts{}, err
	case err != nil:
		return storedJoinFacts{},
			fmt.Errorf(`the file is damaged (%w); delete it, and at a site run "sheaf join" again`, err)
	}
	return stored, nil
}

// Store writes the facts beside a configuration file, unless they are there already. They hold no secret.
func (f JoinFacts) Store(configFile string) error {
	return storedJoinFacts{JoinFacts: f, Written: ReadWritten(configFile)}.store(configFile)
}

func (s storedJoinFacts) store(configFile string) error {
	text, _ := joinFactsFormat.Marshal(&s) // This type cannot fail.
	path := JoinFactsPath(configFile)
	if old, _ := boundedfile.Read(path, config.MaxFileSize); string(old) == string(text) {
		return nil
	}
	return joinFactsFormat.WriteText(path, text)
}

// KeyID returns the part of a fingerprint that [JoinFacts] has as its Key.
func KeyID(fingerprint string) string { return fmt.Sprintf("%.15s", fingerprint) }

// Invited returns Note, or the zero value.
func (f JoinFacts) Invited() JoinNote {
	if f.Note == nil {
		return JoinNote{}
	}
	return *f.Note
}
