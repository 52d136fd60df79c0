package bridge

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"time"

	"sheaf/engine/bridge"
	"sheaf/engine/status"
	"sheaf/internal/base/mqttpacket"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/doctor"
	"sheaf/tools/sheaf/internal/hostsetup"
	"sheaf/tools/sheaf/internal/mosquitto"
)

// An installer carries out --install, in up to four steps that each restart mosquitto.
//
//  1. It installs the recipe, unless that is running and works.
//  2. If the central broker objects, it finds out what that refuses, and leaves it out.
//  3. If the filters of commands overlap, it finds out whether the central broker sends duplicates.
//  4. Once a bridge with retired topics is connected, it ends their subscriptions,
//     and installs the recipe without them.
type installer struct {
	*command
	site   *site
	plan   *hostsetup.BridgePlan
	recipe mosquitto.Recipe
	check  doctor.BridgeCheck
}

func (c *command) installRecipe(s *site, plan *hostsetup.BridgePlan, r mosquitto.Recipe) error {
	devicePassword, err := c.readDevicePassword(plan)
	if err != nil {
		return err
	}
	ctx, stop := cli.Interruptible(c.Context(), syscall.SIGHUP)
	defer stop()
	in := &installer{command: c, site: s, plan: plan, recipe: r, check: s.bridgeCheck(c.host, plan)}
	dir, err := filepath.Abs(filepath.Dir(s.cfg.BridgePath()))
	if err != nil {
		return err
	}
	if s.hasControl() && !c.host.IsInMemory(dir) { // A reboot must not lose the record.
		plan.Setting.GatewayPort = plan.FreeGatewayPort()
		if in.check.Record != nil {
			plan.Setting.GatewayPort = in.check.Record.Port
		}
		// A gateway that relays no bridge yet says what it can do once it has the record.
		isRelaying := s.status.Bridge != nil && in.check.Record != nil && in.check.Record.Relay != nil
		plan.Setting.GatewayGuards = !isRelaying || s.status.Bridge.GuardsCommands
	}
	if err := plan.AllowEarlyStart(r); err != nil {
		c.warn("%v", err)
	}
	outcome, err := in.run(ctx, devicePassword)
	c.warnOfLimits(in.recipe, plan.Setting)
	if errors.Is(err, hostsetup.ErrNoService) {
		cli.PrintError(c.ErrOrStderr(), fmt.Errorf("%w; restart it yourself with -c %s, and then run: %s",
			err, mosquitto.MainFile, c.host.Command("doctor", c.config)))
		return cli.ExitCode(cli.ExitFailing)
	} else if err != nil {
		return err
	}
	w := c.OutOrStdout()
	_, brokerErr := c.host.FindBroker(plan.File)
	if _, readsOtherFile := errors.AsType[*hostsetup.OtherFileError](brokerErr); !readsOtherFile {
		fmt.Fprintln(w, plan.Devices(in.recipe))
		describe(w, in.recipe, plan.Setting)
		in.describeRate(ctx, w)
	}
	fmt.Fprint(w, "\nChecking the bridge:\n")
	if err = outcome.Report(w); err != nil && outcome.IsStoring() {
		fmt.Fprintln(w, "\nmosquitto stores the messages and keeps trying. To change the bridge, repeat this command.")
	}
	return err
}

func (in *installer) run(ctx context.Context, devicePassword string) (o doctor.BridgeOutcome, err error) {
	if o, err = in.ensure(ctx, devicePassword); err != nil {
		return o, err
	}
	if o.IsObjectedTo() || (o.IsConnected() && in.recipe.Refused != (mosquitto.Refusals{})) {
		if o, err = in.adapt(ctx, o); err != nil {
			return o, err
		}
	}
	if o.IsConnected() && in.recipe.DependsOnDuplicates(in.plan.Setting) {
		if o, err = in.adaptToDuplicates(ctx); err != nil {
			return o, err
		}
	}
	if len(in.recipe.Retired) == 0 || !o.IsConnected() {
		return o, nil
	}
	finished, err := in.retire(ctx)
	if err != nil {
		in.warn("%v", err)
		return in.check.Await(ctx), nil
	}
	return finished, nil
}

// ensure is the first step.
func (in *installer) ensure(ctx context.Context, devicePassword string) (doctor.BridgeOutcome, error) {
	if in.plan.IsInstalled(in.recipe) && reflect.DeepEqual(in.check.Record, in.recipe.Record(in.plan.Setting)) {
		if o := in.check.Now(ctx); o.Works() || in.plan.CheckRestart(ctx) != nil {
			served, _ := in.site.servedBridge(ctx) // The check reports a gateway that does not serve the bridge.
			in.reservePort(in.check.Record, served != nil)
			fmt.Fprintf(in.OutOrStdout(), "%s was written earlier and is unchanged.\n", in.plan.File)
			return o, nil
		}
	}
	change := hostsetup.BridgeChange{Recipe: in.recipe, DevicePassword: devicePassword}
	if in.plan.Previous.Address != "" || in.plan.HasQueue(in.recipe.Queue()) {
		wasGuarded := in.plan.Previous.Address != "" && in.check.Record != nil &&
			in.check.Record.Relay != nil && !in.plan.RenamesCommands()
		change.Tidy = func(db hostsetup.Database) error {
			pruning := in.pruning()
			// The gateway knows only the copies that it has relayed. The central broker sends the commands
			// again when the bridge connects.
			if in.recipe.IsGuarded(in.plan.Setting) && !wasGuarded {
				pruning.IsWanted = func(string) bool { return false }
			}
			if err := db.Prune(pruning); err != nil {
				in.warn("the site's outdated copies of retained commands were not deleted, so the bridge may send them back: %v", err)
			}
			return nil
		}
	}
	return in.apply(ctx, change)
}

// pruning selects the site's copies of the commands that no longer come in. The bridge would send them back.
func (in *installer) pruning() mosquitto.Pruning {
	arriving := in.recipe.Arriving()
	return mosquitto.Pruning{
		QueueID:  in.recipe.Queue(),
		IsWanted: func(topic string) bool { return mqttpacket.AnyCovers(arriving, topic) },
	}
}

// adapt is the second step. It returns the earlier outcome if it changes nothing, because the new
// connection hides what that has shown.
func (in *installer) adapt(ctx context.Context, earlier doctor.BridgeOutcome) (doctor.BridgeOutcome, error) {
	refused, isKnown := in.findRefusals(ctx, in.recipe, in.plan.Setting)
	if isKnown && refused != in.recipe.Refused {
		change := hostsetup.BridgeChange{Recipe: in.recipe, Tidy: func(db hostsetup.Database) error {
			_ = db.Prune(in.pruning()) // An old state may be queued. If it stays, the check reports what that causes.
			return nil
		}}
		change.Recipe.Refused = refused
		return in.apply(ctx, change)
	}
	if isKnown && earlier.IsConnected() {
		in.check.Restarted = time.Now()
		if o := in.check.Await(ctx); earlier.Works() {
			return o, nil
		}
	}
	return earlier, nil
}

// adaptToDuplicates is the third step. If its test fails, the recipe stays as it is.
func (in *installer) adaptToDuplicates(ctx context.Context) (doctor.BridgeOutcome, error) {
	sendsDuplicates, err := in.findDuplicates(ctx, in.recipe)
	if err != nil {
		in.warn("cannot test whether the central broker sends a command once for each filter: %v", err)
	}
	if err == nil && sendsDuplicates != in.recipe.GetsDuplicates {
		change := hostsetup.BridgeChange{Recipe: in.recipe}
		change.Recipe.GetsDuplicates = sendsDuplicates
		return in.apply(ctx, change)
	}

	in.check.Restarted = time.Now() // The test has ended the bridge's connection.
	return in.check.Await(ctx), nil
}

// retire is the fourth step. Unless the broker is a managed one, the bridge has unsubscribed by itself.
func (in *installer) retire(ctx context.Context) (doctor.BridgeOutcome, error) {
	r := in.recipe
	if r.Managed {
		fmt.Fprintln(in.OutOrStdout(),
			"Starting a new session at the managed broker. Commands that it receives in the next seconds are dropped.")
	}
	change := hostsetup.BridgeChange{Recipe: r, Tidy: func(db hostsetup.Database) error {
		if err := db.Prune(in.pruning()); err != nil || !r.Managed {
			return err
		}
		return in.endSession(ctx, r, false)
	}}
	change.Recipe.Retired = nil
	o, err := in.apply(ctx, change)
	if err == nil {
		fmt.Fprintf(in.OutOrStdout(), "The bridge no longer receives %s.\n", strings.Join(r.Retired, ", "))
	}
	return o, err
}

// apply installs a change, and waits for the central broker's answer.
func (in *installer) apply(ctx context.Context, change hostsetup.BridgeChange) (o doctor.BridgeOutcome, err error) {
	if err := in.plan.CheckRestart(ctx); err != nil {
		return o, fmt.Errorf(
			"%w; a restart would lose it, so nothing was changed; make room on that disk, and let mosquitto's user write there",
			err)
	}
	record, err := in.tellGateway(ctx, change.Recipe)
	if err != nil {
		return o, err
	}
	in.check.Restarted = time.Now()
	written, err := in.plan.Install(ctx, change)
	if written == nil {
		return o, errors.Join(err, in.host.WriteBridgeRecord(in.site.cfg.BridgePath(), in.check.Record))
	}
	in.recipe = change.Recipe
	in.check.Record = record
	in.site.storeFacts(in.config)
	for _, what := range written {
		fmt.Fprintf(in.OutOrStdout(), "Wrote %s.\n", what)
	}
	if err != nil {
		return o, err
	}
	fmt.Fprintln(in.OutOrStdout(), "Restarted mosquitto.")
	return in.check.Await(ctx), nil
}

// tellGateway writes the gateway's record of a recipe. If the gateway cannot serve that, the bridge does without it.
func (in *installer) tellGateway(ctx context.Context, r mosquitto.Recipe) (*bridge.Record, error) {
	record := r.Record(in.plan.Setting)
	err := in.host.WriteBridgeRecord(in.site.cfg.BridgePath(), record)
	if record == nil {
		return nil, err
	}
	var served *status.Bridge
	if err == nil {
		served, err = in.site.servedBridge(ctx)
	}
	if served != nil && record.Relay != nil {
		in.plan.Setting.GatewayGuards = served.GuardsCommands
	}
	if err == nil {
		in.reservePort(record, served != nil)
		return record, nil
	}
	in.warn("the bridge does without the gateway's help, so a stall does not show on the hub: %v", err)
	in.plan.Setting.GatewayPort = 0
	if earlier, _ := bridge.ReadRecord(in.site.cfg.BridgePath()); earlier == nil {
		return nil, nil
	}
	return nil, in.host.WriteBridgeRecord(in.site.cfg.BridgePath(), nil)
}

// reservePort keeps other users from answering mosquitto in the gateway's place. record may be nil.
func (in *installer) reservePort(record *bridge.Record, isServed bool) {
	var err error
	switch {
	case isServed:
		err = in.host.ReserveBridgePort(record)
	case in.site.cfg.TUN != nil:
		err = in.host.HoldBridgePort(record)
	case in.host.IsBridgePortOpen(record):
		err = errors.New("the gateway's user is unknown; start the gateway, and repeat this command")
	}
	if err != nil {
		in.warn("while the gateway is stopped, another user of this host could listen on %v, "+
			"and get the bridge's password and messages: %v", record.Address(), err)
	}
}
