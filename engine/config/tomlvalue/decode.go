// Package tomlvalue has the values of the configuration that a client also sends to a gateway, and their decoding. Package
// config has the same types, which other programs should use. They are apart so that a client links none of the code
// that checks a configuration.
package tomlvalue

import (
	"bytes"
	"errors"
	"strings"

	"github.com/pelletier/go-toml/v2"
)

// OneOrMore parses a TOML value that is a T or an array of T.
func OneOrMore[T any](b []byte) ([]T, error) {
	doc := append([]byte("v = "), b...)
	b = bytes.TrimSpace(b)
	if len(b) > 0 && b[0] == '[' {
		var list struct{ V []T }
		err := toml.Unmarshal(doc, &list)
		return list.V, WithoutPosition(err)
	}
	var one struct{ V T }
	err := toml.Unmarshal(doc, &one)
	return []T{one.V}, WithoutPosition(err)
}

// WithoutPosition removes the position from a decoder error, since that may refer to a fragment of the file.
func WithoutPosition(err error) error {
	if decode, ok := errors.AsType[*toml.DecodeError](err); ok {
		return errors.New(strings.TrimPrefix(decode.Error(), "toml: "))
	}
	return err
}
