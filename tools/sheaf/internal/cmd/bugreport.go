package cmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/pelletier/go-toml/v2"
	"github.com/spf13/cobra"

	"sheaf/engine/config"
	"sheaf/engine/version"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/usertext"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/doctor"
)

// NewBugreport returns the subcommand that gathers what somebody else needs to find a fault.
func NewBugreport() *cobra.Command {
	var path string
	cmd := &cobra.Command{
		Use:   "bugreport",
		Short: "Collect diagnostics for a bug report, without secrets",
		Long: `Print the version, system information, the configuration, the findings of doctor,
the status of the running gateway, and the end of its log (under systemd or
OpenWrt). The report is not uploaded anywhere.

It omits private keys, key logs, the status page's token, environment variables,
configuration comments, payloads and topic names. It includes addresses, host and
peer names, MQTT client identifiers, paths and public key fingerprints.`,
		Example: `  sudo sheaf bugreport > report.txt`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			r := bugreport{path: path}
			r.gather(cmd.Context())
			_, err := io.WriteString(cmd.OutOrStdout(), r.redacted())
			return err
		},
	}
	cli.ConfigFlag(cmd, &path)
	return cmd
}

// A bugreport gathers only what is not meant to hold a secret. Since a secret may have been
// pasted where its path belongs, and errors quote what is wrong, all is redacted besides.
type bugreport struct {
	path    string // of the configuration
	text    bytes.Buffer
	secrets []string // known, or possible
}

const (
	withheld          = "(withheld)"
	BugreportLogLines = 200 // of the log
	minSecret         = 12  // bytes: a shorter word is neither a token nor a key
)

var (
	// secretPaths are the keys of a configuration that name a file with secrets.
	secretPaths = []string{"key", "private_key", "keylog", "http_token_file"}
	// secretShapes are a PEM block; a line of one, or a secret of a key log; and an error that
	// quotes what http_token_file is, or once was.
	secretShapes = regexp.MustCompile(
		`(?s:-----BEGIN .*?-----END [A-Z ]*-----)|[A-Za-z0-9+/]{64,}|\bhttp_token_file = \\?".*`)
	eventNames = regexp.MustCompile(`("event": )".+"`)
)

func (r *bugreport) section(title, text string) {
	fmt.Fprintf(&r.text, "## %s\n\n%s\n\n", title, strings.TrimSpace(text))
}

// gather writes all sections. What cannot be had says why in its place.
func (r *bugreport) gather(ctx context.Context) {
	r.section("version", version.Get().String())
	r.section("system", fmt.Sprintf("%s, %s, user %d\n%s", time.Now().UTC().Format(time.RFC3339),
		display.Count(uint64(runtime.NumCPU()), "CPU"), os.Geteuid(), lastLinesOf(ctx, "uname", "-srvm")))
	config, err := r.configuration()
	if err != nil {
		r.section("configuration", err.Error())
		return
	}
	r.section("configuration", config)

	var findings strings.Builder
	options := doctor.Options{Config: r.path, WithTopics: true}
	running, _ := doctor.Run(ctx, options, &findings) // The findings describe any failure.
	r.section("doctor", findings.String())
	if running != nil {
		b, _ := json.MarshalIndent(running, "", " ") // as which it came
		r.section("status", eventNames.ReplaceAllString(string(b), `$1"`+withheld+`"`))
	}
	r.section("log", cmp.Or(
		lastLinesOf(ctx, "journalctl", "--unit=sheaf", "--quiet", "--output=cat", fmt.Sprint("--lines=", BugreportLogLines)),
		lastLinesOf(ctx, "logread", "-e", "sheaf"),
		"no log entries found with journalctl or logread"))
}

// configuration returns it without comments and secrets. Of a file that is no configuration
// nobody knows what is secret, so the error quotes nothing of it.
func (r *bugreport) configuration() (string, error) {
	b, err := usertext.ReadFile(r.path, config.MaxFileSize)
	if err != nil {
		return "", cli.ConfigError(err)
	}
	var tables map[string]any
	if _, err := cli.LoadConfig(r.path); err != nil || toml.Unmarshal(b, &tables) != nil {
		return "", advice.Errorf(
			`%s is invalid, so it and all output that may quote it are omitted; run "%s" for details`,
			r.path, advice.Here("sheaf up --check"))
	}
	b, err = toml.Marshal(r.withhold("", tables))
	return string(b), err
}

// withhold returns a key's value without what stands for the path of a secret, and is no file's.
func (r *bugreport) withhold(key string, value any) any {
	switch v := value.(type) {
	case map[string]any:
		for key := range v {
			v[key] = r.withhold(strings.ToLower(key), v[key])
		}
	case []any:
		for i := range v {
			v[i] = r.withhold(key, v[i])
		}
	case string:
		if !slices.Contains(secretPaths, key) {
			break
		}
		path := v
		if !filepath.IsAbs(v) {
			path = filepath.Join(filepath.Dir(r.path), v)
		}
		if _, err := os.Stat(path); err != nil {
			r.secrets = append(r.secrets, v, filepath.Clean(v))
			return withheld
		}
		if key == "http_token_file" { // which has no shape to be known by
			token, _ := usertext.ReadFile(path, config.MaxTokenFileSize)
			r.secrets = append(r.secrets, string(token))
		}
	}
	return value
}

// redacted returns the text.
func (r *bugreport) redacted() string {
	text := secretShapes.ReplaceAllString(r.text.String(), withheld)
	for word := range strings.FieldsSeq(strings.Join(r.secrets, " ")) {
		if len(word) >= minSecret {
			text = strings.ReplaceAll(text, word, withheld)
		}
	}
	return text
}

// lastLinesOf returns the end of what a program prints within 10 s; "" if there is none.
func lastLinesOf(ctx context.Context, name string, args ...string) string {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	out, _ := exec.CommandContext(ctx, name, args...).Output()
	lines := slices.Collect(strings.Lines(string(out)))
	return strings.Join(lines[max(len(lines)-BugreportLogLines, 0):], "")
}
