package set

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/setkeys"
	"sheaf/engine/fleet/replica"
	"sheaf/engine/status"
	"sheaf/engine/status/statustext"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/hostsetup"
)

// change edits the file, applies it and reports the result. It reports false if the change is saved,
// but is not in effect everywhere that it could be.
func (c *command) change(ctx context.Context, changes []setkeys.Change) (complete bool, err error) {
	before := c.file.Settings()
	earlier := c.file.Access()
	adopted := c.file.Adopted()
	if err := c.edit(ctx, changes); err != nil {
		return false, fmt.Errorf("%w; nothing has changed", err)
	}
	if isNamed(changes, setkeys.KeyPageToken) {
		if err := c.checkPageToken(); err != nil {
			return false, fmt.Errorf("%w; nothing has changed", err)
		}
	}
	peers, err := c.peers(ctx)
	if err != nil {
		return false, err
	}
	inEffect, unapplied, err := c.commit(ctx)
	if isNamed(changes, setkeys.KeyAdopt) {
		c.pruneCopies()
	}
	if err != nil {
		return false, err
	}
	if c.cfg, err = cli.LoadConfig(c.gateway.ConfigPath()); err != nil {
		return false, err
	}
	added := c.destinations(earlier, changes)
	unterminated := c.extendTerminate(added)
	if c.needsReload() {
		if err := replica.RequestReload(c.cfg); err != nil {
			unapplied = append(unapplied, err.Error())
		}
	}
	c.unlock()
	shown := affected(before, c.file.Settings(), inEffect, changes)
	if c.file.IsChanged() {
		fmt.Fprintf(c.out, "Changed %s for %s:\n", c.file.Path, c.whom())
	} else {
		fmt.Fprintf(c.out, "%s is unchanged. For %s:\n", c.file.Path, c.whom())
	}
	writeSettings(c.out, shown, nil)
	c.writeNotes(shown, inEffect, changes)
	c.writeLostRoutes(earlier, changes)
	c.writeWithdrawal()
	c.writeAdoption(adopted)
	for _, reason := range unapplied {
		fmt.Fprintln(c.errs, "sheaf: not applied:", display.OneLine(reason))
	}
	isServed, err := c.confirmAdoption(ctx, peers)
	if err != nil {
		return false, err
	}
	applied := c.checkNotOverruled(shown, changes) && c.agreesWithFile(inEffect) && isServed
	complete = applied && len(unapplied) == 0

	keys := sentKeys(shown, changes)
	host := hostsetup.Local()
	c.remaining = c.findRemainingSteps(ctx, host, added)
	c.remaining.terminate = unterminated
	switch {
	case c.client == nil:
		fmt.Fprintln(c.out, "No gateway answered, so the change takes effect when it next starts or reloads.")
	case !applied:
		fmt.Fprintln(c.out, "The change is saved, but it is not in effect.")
	case c.scope.Local:
		fmt.Fprintln(c.out, withLimits("The gateway has applied it", setkeys.LocalLimits(inEffect, keys))+".")
	case len(keys) == 0:
		fmt.Fprintln(c.out, "The gateway has applied it.")
	default:
		if peers, err = c.awaitSites(ctx, peers); err != nil {
			return false, err
		}
		if peers, err = c.awaitDevices(ctx, peers, keys, c.peers); err != nil {
			return false, err
		}
		complete = c.writeSites(peers, keys) && complete
	}
	if c.otherReplicas > 0 && applied && len(unapplied) == 0 {
		fmt.Fprintf(c.out, "The change also goes to %s. This hub sees only its own sites.\n",
			display.Count(uint64(c.otherReplicas), "other replica"))
	}
	c.writeOverrides(slices.DeleteFunc(keysOf(shown), setkeys.IsSent))
	if len(added) > 0 {
		c.writeSitesWithoutLAN(peers)
	}
	c.writeRemainingSteps(host)
	c.writeObstacles()
	return complete, nil
}

// withLimits continues a sentence with the reasons for which a change lacks its full effect.
func withLimits(text string, limits []string) string {
	if len(limits) == 0 {
		return text
	}
	return text + ", but " + strings.Join(limits, ", and ")
}

// commit saves the file and makes the gateway apply it. It returns the settings in effect, and what else
// the gateway could not apply. If the gateway does not take the change, the file is restored.
func (c *command) commit(ctx context.Context) (inEffect []status.Setting, unapplied []string, err error) {
	apply := func() (err error) {
		unapplied, err = c.apply(ctx)
		if err != nil {
			return err
		}
		inEffect, err = c.inEffect(ctx)
		if err != nil {
			return err
		}
		if len(unapplied) == 0 && !c.agreesWithFile(inEffect) {
			return errors.New("the running gateway uses another configuration: name that with -c FILE")
		}
		return c.checkPage(inEffect, unapplied)
	}
	if err := c.writeCopies(); err != nil {
		return nil, nil, err
	}
	if c.file.IsChanged() {
		err = c.file.Commit(apply)
	} else {
		err = apply()
	}
	return inEffect, unapplied, err
}

// needsReload reports whether the change goes beyond a peer file, which every gateway follows by itself.
func (c *command) needsReload() bool {
	return !c.file.IsPeerFile || c.file.ChangesAdoptions || c.broker.isComplete()
}

func (c *command) apply(ctx context.Context) (unapplied []string, err error) {
	if c.client == nil {
		return nil, nil
	}
	if !c.needsReload() { // This spares a large hub from reading all its files.
		_, err := c.client.SyncPeer(ctx, c.scope.Site)
		if inEffect, _ := c.inEffect(ctx); err == nil && c.agreesWithFile(inEffect) {
			return nil, nil
		}
	}
	result, err := c.client.Refresh(ctx)
	for _, warning := range result.Warnings {
		fmt.Fprintln(c.errs, "sheaf: warning:", display.OneLine(warning))
	}
	return result.Unapplied, err
}

// affected returns the settings in effect that the changes name, or that have changed with them.
func affected(before, after, inEffect []status.Setting, changes []setkeys.Change) []status.Setting {
	return slices.DeleteFunc(slices.Clone(inEffect), func(s status.Setting) bool {
		return !isNamed(changes, s.Key) && setkeys.Find(before, s.Key) == setkeys.Find(after, s.Key)
	})
}

func isNamed(changes []setkeys.Change, key string) bool {
	return slices.ContainsFunc(changes, func(c setkeys.Change) bool { return c.Covers(key) })
}

// sentKeys returns the changed keys that sites receive.
func sentKeys(shown []status.Setting, changes []setkeys.Change) (keys []string) {
	for _, change := range changes {
		keys = append(keys, change.Key)
	}
	for _, s := range shown {
		// Routes that follow from reach apply to every site.
		if s.Source != setkeys.SourceDefault && s.Key != setkeys.KeyRoutes {
			keys = append(keys, s.Key)
		}
	}
	return slices.DeleteFunc(keys, func(key string) bool { return !setkeys.IsSent(key) })
}

// writeNotes says what else it takes for a change to have its effect.
func (c *command) writeNotes(shown, inEffect []status.Setting, changes []setkeys.Change) {
	if isNamed(changes, setkeys.KeyPage) || isNamed(changes, setkeys.KeyPageToken) {
		c.writePage()
	}
	setsSplitKey := slices.ContainsFunc(shown, func(s status.Setting) bool {
		return setkeys.Table(s.Key) == "split" && s.Key != keyEnabled && s.Source != setkeys.SourceDefault
	})
	if setsSplitKey && setkeys.Find(inEffect, keyEnabled).Value == "false" {
		fmt.Fprintf(c.out, "Split mode is off. To turn it on, run:\n  %s\n",
			c.commandLine(keyEnabled+"=true --reconnect"))
	}
	c.writeWindowCautions(shown)
	if profile := setkeys.Find(shown, "profile").Value; !c.scope.Local && profile != "" &&
		profile != string(cmp.Or(c.cfg.Profile, config.ProfileDefault)) {
		fmt.Fprintf(c.out,
			"The hub keeps its own profile, which applies to all sites. To change that too, run:\n  %s\n",
			c.sheaf("set --local profile="+profile))
	}
	restoresDefault := slices.ContainsFunc(shown, func(s status.Setting) bool {
		siteCanSet := setkeys.IsSent(s.Key) && s.Key != setkeys.KeyReach && s.Key != setkeys.KeyAdopt
		return s.Source == setkeys.SourceDefault && siteCanSet && isNamed(changes, s.Key)
	})
	if restoresDefault && !c.scope.Local {
		fmt.Fprintln(c.out, defaultNote)
	}
	if hub := c.file.EnrolsAt; hub != "" {
		fmt.Fprintf(c.out,
			"From now on, invite sites on the hub %q. The unused tokens of the removed hub do not work there.\n", hub)
	}
	if c.file.IsChanged() && c.file.HasSeveralHubs() {
		fmt.Fprintln(c.out, "Make the same change on the other hubs.")
	}
}

// writeWindowCautions says what the windows among the shown settings do to the devices, if they are long.
func (c *command) writeWindowCautions(shown []status.Setting) {
	// A window that is not shown has no value, and counts as zero.
	window, _ := time.ParseDuration(setkeys.Find(shown, "split.window").Value)
	confirmWindow, _ := time.ParseDuration(setkeys.Find(shown, "split.confirm_window").Value)

	late := statustext.WindowCaution(max(window, confirmWindow))
	for _, sentence := range slices.Concat(late, display.ConfirmWindowCaution(confirmWindow)) {
		fmt.Fprintln(c.out, sentence)
	}
}

const keyEnabled = "split.enabled"

// checkNotOverruled reports false, and says why, if a site's hub keeps split mode on against a change.
func (c *command) checkNotOverruled(shown []status.Setting, changes []setkeys.Change) bool {
	off, _ := setkeys.ParseSet(keyEnabled + "=false")
	on, _ := setkeys.ParseSet(keyEnabled + "=true")
	switch value := setkeys.Find(shown, keyEnabled).Value; {
	case slices.Contains(changes, off) && value == "true", slices.Contains(changes, on) && value == "false":
		fmt.Fprintln(c.errs,
			"sheaf: not applied: the hub's settings for its sites decide on split mode; change them on the hub, without --local")
		return false
	}
	return true
}
