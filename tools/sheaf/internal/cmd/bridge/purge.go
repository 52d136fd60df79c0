package bridge

import (
	"slices"

	"github.com/spf13/cobra"

	"sheaf/engine/bridge"
	"sheaf/tools/sheaf/internal/base/machine"
	"sheaf/tools/sheaf/internal/hostsetup"
)

// PlanRemoval plans the removal of a site's bridge for "sheaf down --purge".
func PlanRemoval(
	cmd *cobra.Command, host *hostsetup.Host, config string, isClaimed bool,
) (*hostsetup.BridgeRemoval, error) {
	ctx := cmd.Context()
	s, err := loadSite(ctx, config)
	if err != nil {
		return nil, err
	}
	record, recordErr := bridge.ReadRecord(s.cfg.BridgePath())
	hasRecord := record != nil || recordErr != nil
	if !hasRecord && (isClaimed || machine.IsRootless(config)) {
		return nil, nil
	}
	plan, err := host.PlanBridge(ctx, s.forwardedPorts())
	switch {
	case err != nil && hasRecord:
		return nil, err
	case err != nil:
		return nil, nil
	case plan.IsEdited() && hasRecord:
		return &hostsetup.BridgeRemoval{File: plan.File, IsEdited: true}, nil
	case plan.IsEdited() || plan.Previous.Address == "":
		return nil, nil
	}
	// A bridge has no record if the gateway could not serve it.
	isRecorded := record != nil && record.ClientID == plan.Previous.Identifier() &&
		record.Broker == plan.Previous.Address
	isNamed := !isClaimed && s.facts.Name == plan.Previous.Identifier()
	if !isRecorded && !isNamed && !slices.ContainsFunc(host.Resolve(ctx, plan.Previous.Address), s.carries) {
		return nil, nil
	}
	if err := plan.CheckRemoval(); err != nil {
		return nil, err
	}
	c := &command{Command: cmd, host: host, config: config}
	run := func(acceptsLosses bool) error { return c.uninstall(s, plan, acceptsLosses) }
	return &hostsetup.BridgeRemoval{File: plan.File, Losses: c.foreseeLosses(ctx, s, plan), Run: run}, nil
}
