package enrol

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"sheaf/engine/fleet/enrol"
	"sheaf/internal/base/usertext"
	"sheaf/tools/sheaf/internal/cli"
)

// maxTokenInput is how many bytes of a file or of standard input may hold a token.
const maxTokenInput = 4 << 10

// These environment variables hold a token, or name its file.
const (
	tokenVariable     = "SHEAF_TOKEN"
	tokenFileVariable = "SHEAF_TOKEN_FILE"
)

var errNoToken = errors.New("there is no token")

// readToken takes the token from the arguments, into which a shell may have split it, from the
// environment, or from standard input. With --up, only "-" selects standard input.
func (c *joinCommand) readToken(cmd *cobra.Command, args []string) (enrol.Token, error) {
	text := strings.Join(args, "")
	variable := os.Getenv(tokenVariable)
	path := os.Getenv(tokenFileVariable)
	switch {
	case c.refresh && len(args) > 0:
		return enrol.Token{}, errors.New("--refresh takes no token")
	case c.refresh:
		return enrol.Token{}, nil
	case text == "-":
	case len(args) > 0:
		return enrol.ParseToken(text)
	case strings.TrimSpace(variable) != "":
		return enrol.ParseToken(variable)
	case path != "":
		return readTokenFile(path)
	case c.extendsSite() && cli.IsTerminal(cmd.InOrStdin()):
		return enrol.Token{}, errNoToken
	case c.up:
		return enrol.Token{}, fmt.Errorf("%w, and %s does not exist yet: set %s or %s",
			errNoToken, c.config, tokenVariable, tokenFileVariable)
	}
	return c.readStandardInput(cmd)
}

func readTokenFile(path string) (enrol.Token, error) {
	b, err := usertext.ReadFile(path, maxTokenInput)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && strings.TrimSpace(string(b)) == "":
		return enrol.Token{}, fmt.Errorf("%w in %s, which %s names", errNoToken, path, tokenFileVariable)
	case err != nil:
		return enrol.Token{}, fmt.Errorf("%s cannot be read: %w", tokenFileVariable, err)
	}
	return enrol.ParseToken(string(b))
}

func (c *joinCommand) readStandardInput(cmd *cobra.Command) (enrol.Token, error) {
	in := io.LimitReader(cmd.InOrStdin(), maxTokenInput+1)
	if cli.IsTerminal(cmd.InOrStdin()) {
		return promptToken(in, cmd.ErrOrStderr())
	}
	b, err := io.ReadAll(in)
	if len(b) > maxTokenInput {
		err = fmt.Errorf("it has more than %d bytes", maxTokenInput)
	}
	if err != nil {
		return enrol.Token{}, fmt.Errorf("reading the token from standard input: %w", err)
	}
	text := string(usertext.Decode(b))
	if c.extendsSite() && strings.TrimSpace(text) == "" {
		return enrol.Token{}, errNoToken
	}
	return enrol.ParseToken(text)
}

// promptToken reads lines until they make up a token or one is empty, because a mail program
// may have wrapped the token.
func promptToken(in io.Reader, out io.Writer) (enrol.Token, error) {
	fmt.Fprint(out, "Token: ")
	var text string
	for lines := bufio.NewScanner(in); lines.Scan() && lines.Text() != ""; {
		text += lines.Text()
		if token, err := enrol.ParseToken(text); err == nil {
			return token, nil
		}
		fmt.Fprint(out, "Rest of the token, if any: ")
	}
	return enrol.ParseToken(text)
}
