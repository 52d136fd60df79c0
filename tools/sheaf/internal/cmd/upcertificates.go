package cmd

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"sheaf/engine/config/setkeys"
	"sheaf/engine/credentials/brokercert"
	"sheaf/internal/base/durable"
	"sheaf/internal/base/usertext"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
)

// copyInterval is how often the brokers' files are read. A gateway looks at the copies as often.
const copyInterval = 2 * time.Second

// copyCertificates keeps the copies of the adopted brokers' certificates up to date, for a gateway that may
// not read the originals. It returns when it is interrupted, or when the configuration has no certificate.
func copyCertificates(ctx context.Context, path string, stdout, stderr io.Writer) error {
	ctx, stop := cli.Interruptible(ctx)
	defer stop()
	c := certificateCopier{path: path, stdout: stdout, stderr: stderr}
	for tick := time.Tick(copyInterval); ; {
		if err := c.update(ctx); err != nil {
			return err
		}
		if len(c.brokers) == 0 {
			_, err := fmt.Fprintf(stdout, "%s has no [[adoption]] table with a certificate\n", path)
			return err
		}
		select {
		case <-tick:
		case <-ctx.Done():
			return nil
		}
	}
}

// A certificateCopier copies the files that one configuration names.
type certificateCopier struct {
	path           string
	stdout, stderr io.Writer

	loaded  os.FileInfo // loaded describes the configuration from which brokers was read.
	brokers []brokercert.Files
	// failures counts the attempts in a row that have failed for each copy.
	failures map[string]int
}

// update copies what has changed. It fails only if the configuration has never been valid.
func (c *certificateCopier) update(ctx context.Context) error {
	defer durable.LockDir(ctx, c.path)() // "sheaf set" writes a copy before the table that names it.
	if err := c.load(); err != nil {
		return err
	}
	for _, files := range c.brokers {
		pair, err := files.ReadOriginal(nil)
		changed := false
		if err == nil {
			changed, err = files.WriteCopy(pair)
		}
		if err == nil {
			c.failures[files.Copy] = 0
		} else {
			c.failures[files.Copy]++
		}
		if c.failures[files.Copy] == 2 { // A renewal cannot replace both files at once.
			fmt.Fprintln(c.stderr, "sheaf: warning: the previous copy stays:", display.OneLine(err.Error()))
		}
		if changed && err == nil {
			fmt.Fprintf(c.stdout, "copied %s, which is valid until %s\n",
				display.Escape(files.Certificate), usertext.Time(pair.Leaf.NotAfter.UTC()))
		}
	}
	return nil
}

// load reads the configuration if it has changed, and deletes the copies that it no longer names.
func (c *certificateCopier) load() error {
	info, _ := os.Stat(c.path) // Loading reports the error.
	if c.loaded != nil && (info == nil || (os.SameFile(info, c.loaded) && info.ModTime().Equal(c.loaded.ModTime()))) {
		return nil
	}
	cfg, err := cli.LoadConfig(c.path)
	if err != nil && c.loaded == nil {
		return err
	}
	c.loaded = info
	if err != nil {
		fmt.Fprintln(c.stderr, "sheaf: warning: the previous configuration stays:", display.OneLine(err.Error()))
		return nil
	}
	c.brokers = setkeys.Certificates(cfg)
	c.failures = map[string]int{}
	if err := brokercert.CopiesFor(c.path).Prune(c.brokers); err != nil {
		fmt.Fprintln(c.stderr, "sheaf: warning: cannot delete an unused copy:", display.OneLine(err.Error()))
	}
	return nil
}
