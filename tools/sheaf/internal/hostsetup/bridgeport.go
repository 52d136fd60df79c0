package hostsetup

import (
	"errors"
	"io/fs"
	"slices"
	"strconv"

	"sheaf/engine/bridge"
	"sheaf/engine/bridge/portguard"
)

// This file reserves the bridge's loopback port where the gateway cannot do that itself: before it has started, and
// after it has dropped its privileges. A host with another root directory has no kernel, so nothing is done there.

// IsBridgePortOpen reports whether another user could serve the port of a record, which may be nil.
// It reports false if this user may not read the kernel's rules.
func (h *Host) IsBridgePortOpen(record *bridge.Record) bool {
	if h.Root != "" || record.ReservedPort() == 0 {
		return false
	}
	isReserved, err := portguard.IsReserved(record.Port)
	return !isReserved && !errors.Is(err, fs.ErrPermission)
}

// ReserveBridgePort reserves the port of a record for the gateway that is known to listen there.
func (h *Host) ReserveBridgePort(record *bridge.Record) error {
	if h.Root != "" || record.ReservedPort() == 0 {
		return nil
	}
	row, isListening := h.bridgeListener(record)
	uid, err := strconv.Atoi(row.uid)
	if !isListening || err != nil {
		return errors.New("the gateway's socket was not found")
	}
	if err := portguard.Reserve(record.Port, uid); err != nil {
		return err
	}
	return portguard.Verify(record.Port)
}

// HoldBridgePort reserves the port of a record for root, until a gateway starts and takes the reservation over. That
// gateway must have a TUN interface, so that it has the privileges. A port that is reserved or in use stays as it is.
func (h *Host) HoldBridgePort(record *bridge.Record) error {
	if !h.IsBridgePortOpen(record) {
		return nil
	}
	if _, isListening := h.bridgeListener(record); isListening {
		return nil
	}
	return portguard.Reserve(record.Port, 0)
}

// WriteBridgeRecord replaces or removes the record in a file, and ends the reservation of a port that it no longer has.
func (h *Host) WriteBridgeRecord(file string, record *bridge.Record) error {
	former, _ := bridge.ReadRecord(file) // The port of a damaged record stays reserved until the host reboots.
	if err := bridge.WriteRecord(file, record); err != nil {
		return err
	}
	if port := former.ReservedPort(); h.Root == "" && port != 0 && port != record.ReservedPort() {
		_ = portguard.Release(port) // This fails only where no reservation could be made.
	}
	return nil
}

func (h *Host) bridgeListener(record *bridge.Record) (socketRow, bool) {
	rows, _ := h.socketRows(tcpTables) // Without them, there is no known listener.
	i := slices.IndexFunc(rows, func(row socketRow) bool { return row.local == record.Address() })
	if i < 0 {
		return socketRow{}, false
	}
	return rows[i], true
}
