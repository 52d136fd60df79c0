// Package config parses and validates a gateway's TOML configuration.
//
// A file passes through four steps:
//
//  1. decode matches the file against the fields of [Config] and records the line of every key.
//  2. migrate replaces deprecated values and collects warnings.
//  3. check validates the values. Its errors start with a key, from which the line is found.
//  4. resolvePaths interprets relative paths, if the configuration came from a file.
//
// A new key needs a tagged field, its validation and a row in docs/configuration.md.
//
// Package engine exports these types as aliases, so their exported methods are public API.
// Operations that only the gateway needs are therefore functions.
package config
