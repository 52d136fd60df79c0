package cmd

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/spf13/cobra"

	"sheaf/internal/base/advice"
	"sheaf/internal/base/controlpath"
	"sheaf/internal/base/system"
	"sheaf/tools/sheaf/internal/base/machine"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tunnel"
)

// NewKeygen returns the subcommand that makes a gateway's key.
func NewKeygen() *cobra.Command {
	var next bool
	cmd := &cobra.Command{
		Use:   "keygen FILE",
		Short: "Create a gateway's key and print its fingerprint",
		Long: `Create a private key in FILE, ` + keyAccess() + `, and print its fingerprint.
Other gateways list this fingerprint in their [[peer]] table. The key itself never
has to leave the host. If FILE exists, its fingerprint is printed and nothing is
written.

With --next, create a replacement key in FILE.next and print the steps to rotate it.
On a hub, "sheaf rotate-key" does all of that.

The fingerprint goes to standard output, and the instructions to standard error.`,
		Example: `  sudo sheaf keygen /etc/sheaf/key
  sudo sheaf keygen --next /etc/sheaf/key`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return cli.UsageError(cmd, fmt.Errorf("%d files given: expected one, such as %s",
					len(args), filepath.Join(filepath.Dir(controlpath.DefaultFile()), "key")))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			path := args[0]
			if next {
				return nextKey(path, cmd.OutOrStdout(), cmd.ErrOrStderr())
			}
			key, done, err := ensureKey(path, cmd.OutOrStdout())
			if err != nil {
				return err
			}
			fmt.Fprintf(cmd.ErrOrStderr(), `The key %s %s.
In the configuration of this gateway:

    key = %q

In the configuration of each of its peers:

    [[peer]]
    fingerprint = "%v"
`, path, done, absolute(path), key.Fingerprint())
			return nil
		},
	}
	cmd.Flags().BoolVar(&next, "next", false, "create a replacement for the key in FILE")
	return cmd
}

// keyAccess says who can read a new key.
func keyAccess() string {
	return system.Choose("readable only by its owner", "readable by all who can read its directory's files")
}

// ensureKey makes a key unless it is there, and prints its fingerprint. done says which it was.
func ensureKey(path string, stdout io.Writer) (key tunnel.Key, done string, err error) {
	done = "already exists; nothing was written"
	key, err = tunnel.LoadKey(path)
	if errors.Is(err, fs.ErrNotExist) {
		done = "was created and is " + keyAccess()
		if key, err = tunnel.GenerateKey(); err == nil {
			err = key.Save(path)
		}
	}
	if err != nil {
		return key, "", keyTrouble(err, path)
	}
	if _, err := fmt.Fprintln(stdout, key.Fingerprint()); err != nil {
		return key, "", fmt.Errorf("writing the fingerprint to standard output: %w", err)
	}
	return key, done, nil
}

// nextKey makes the key that follows the one at path, and says how to change over.
func nextKey(path string, stdout, stderr io.Writer) error {
	present, err := tunnel.LoadKey(path)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w; --next needs the current key; omit it to create the first one", err)
	}
	if err != nil {
		return keyTrouble(err, path)
	}
	next, done, err := ensureKey(path+".next", stdout)
	if err != nil {
		return err
	}
	fmt.Fprintf(stderr, `The next key %[1]s.next %[2]s.
On a hub, run "sheaf rotate-key" now. It takes this key, and sends its fingerprint to the sites.
On a site:

1. On each peer, list both fingerprints for this gateway, and run "sheaf reload":

    fingerprint = ["%[3]v", "%[4]v"]

2. On this host, move the next key into place and reload. Restart the packaged service instead:

    %[5]s

3. On each peer, remove the old fingerprint and reload:

    fingerprint = "%[4]v"
`, path, done, present.Fingerprint(), next.Fingerprint(), machine.ReplaceCommand(path, ".next"))
	return nil
}

// keyTrouble adds to an error about a key what to do about it.
func keyTrouble(err error, path string) error {
	folder := filepath.Dir(path)
	switch {
	case errors.Is(err, tunnel.ErrPermissions): // says it
	case errors.Is(err, tunnel.ErrKey):
		return fmt.Errorf("%w; choose another file, or move this one away", err)
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%w; create the directory first: %s", err, machine.MakeDirCommand(folder))
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w; %s", err, advice.AsRootOr("choose a file in a writable directory"))
	}
	return err
}

func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}
