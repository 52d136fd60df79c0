package bridge

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"

	"github.com/spf13/pflag"

	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/hostsetup"
	"sheaf/tools/sheaf/internal/mosquitto"
)

const adviceOnLosses = "repeat this command when the bridge has delivered its queue, or add --yes"

// checkRemovalFlags refuses what has no meaning with --remove, or without it.
func (c *command) checkRemovalFlags(broker string) (err error) {
	switch {
	case !c.remove && c.yes:
		return errors.New("--yes needs --remove")
	case !c.remove:
		return nil
	case broker != "":
		return errors.New("--remove takes no BROKER")
	}
	c.Flags().Visit(func(f *pflag.Flag) {
		if f.Name != "remove" && f.Name != "yes" && f.Name != "config" {
			err = fmt.Errorf("--remove cannot be combined with --%s", f.Name)
		}
	})
	return err
}

// removeBridge carries out --remove.
func (c *command) removeBridge(s *site, plan *hostsetup.BridgePlan) error {
	if err := plan.CheckRemoval(); err != nil {
		return err
	}
	w := c.OutOrStdout()
	r := plan.Previous
	if r.Address == "" {
		fmt.Fprintf(w, "There is no bridge in %s.\n", plan.File)
		return c.host.WriteBridgeRecord(s.cfg.BridgePath(), nil)
	}
	acceptsLosses, err := c.confirmLosses(c.foreseeLosses(c.Context(), s, plan))
	if err != nil {
		return err
	}
	err = c.uninstall(s, plan, acceptsLosses)
	if err == nil && plan.Setting.Port != 0 {
		fmt.Fprintf(w, "The devices' listener was part of the bridge, so point them at the central broker. Their accounts stay in %s.\n",
			mosquitto.DevicePasswordFile)
	}
	return err
}

// uninstall deletes the bridge's sessions and files.
func (c *command) uninstall(s *site, plan *hostsetup.BridgePlan, acceptsLosses bool) error {
	ctx, stop := cli.Interruptible(c.Context(), syscall.SIGHUP)
	defer stop()
	removed, err := plan.Remove(ctx, s.cfg.BridgePath(), func(db hostsetup.Database) error {
		return c.dropSessions(ctx, db, plan.Previous, plan.ReportsState(), acceptsLosses)
	})
	for _, name := range removed {
		fmt.Fprintf(c.OutOrStdout(), "Removed %s.\n", name)
	}
	return err
}

// foreseeLosses lists what a removal would drop or leave behind.
func (c *command) foreseeLosses(ctx context.Context, s *site, plan *hostsetup.BridgePlan) (losses []string) {
	switch q, err := plan.Queue(ctx); {
	case err != nil:
		losses = append(losses,
			fmt.Sprintf("any undelivered messages are dropped, and their number is unknown (%v)", err))
	case q.Undelivered() > 0:
		losses = append(losses,
			"the queue is dropped, with "+display.Count(uint64(q.Undelivered()), "undelivered message"))
	}
	if !s.bridgeCheck(c.host, plan).IsConnected(ctx) {
		losses = append(losses, "the bridge is not connected, so its session at "+
			plan.Previous.Address+" either stays, or is dropped with the commands in it")
	}
	return losses
}

// confirmLosses says what would be lost, and returns an error unless the user accepts that.
// It reports whether the user has.
func (c *command) confirmLosses(losses []string) (bool, error) {
	if len(losses) == 0 {
		return c.yes, nil
	}
	c.warn("if the bridge is removed now, %s", strings.Join(losses, "; and "))
	if c.yes ||
		(cli.IsTerminal(c.InOrStdin()) && cli.Prompt(c.InOrStdin(), c.ErrOrStderr(), cli.DefaultNo)("Remove it?")) {
		return true, nil
	}
	return false, errors.New("nothing was changed; " + adviceOnLosses)
}

// dropSessions deletes the bridge's sessions at both brokers, while the site's is stopped.
func (c *command) dropSessions(
	ctx context.Context, db hostsetup.Database, r mosquitto.Recipe, hasState, acceptsLosses bool,
) error {
	if err := db.Err(); err != nil {
		return err
	}
	q, queueErr := db.Queue(r.Queue())
	dropped := display.Count(uint64(q.Undelivered()), "undelivered message")
	switch {
	case acceptsLosses:
	case queueErr != nil:
		return fmt.Errorf("%w; the bridge stays, unless you add --yes", queueErr)
	case q.Undelivered() > 0:
		return fmt.Errorf("the queue has received %s meanwhile, so the bridge stays; %s", dropped, adviceOnLosses)
	}
	if err := c.endSession(ctx, r, hasState); err != nil && !acceptsLosses {
		return fmt.Errorf("%w; the bridge stays, unless you add --yes", err)
	} else if err != nil {
		c.warn("%v; to end it, connect there once with a clean session and the client ID %q", err, r.Identifier())
	}
	if queueErr != nil {
		c.warn("the queue was not deleted: %v", queueErr)
		return nil
	}
	if err := db.Prune(mosquitto.Pruning{
		QueueID:      r.Queue(),
		IsWanted:     func(string) bool { return false },
		DropsSession: true,
	}); err != nil {
		return err
	}
	if q.Undelivered() > 0 {
		fmt.Fprintf(c.OutOrStdout(), "Dropped %s.\n", dropped)
	}
	return nil
}
