package config

import (
	"errors"
	"os"
	"reflect"
	"slices"

	"sheaf/engine/bill"
)

// NeedRestart returns the top-level keys that differ between a and b and that a reload cannot
// apply.
//
// Only sheaf itself needs this.
func NeedRestart(a, b *Config) (keys []string) {
	fixed := func(c Config) reflect.Value {
		c.Split = c.fixedSplit() // This needs the peers.
		c.KeyOriginal = nil
		c.Key = ""
		c.Peers = nil
		c.Rate = Rate{}
		c.Memory.Peer = 0
		c.Memory.Model = nil
		c.Memory.History = nil
		c.Price = bill.Price{}
		c.Budget = bill.Budget{}
		c.MonthFile = ""
		c.PeerBudget = bill.Budget{}
		c.BillingDay = nil
		c.HTTP = ""
		c.HTTPTokenFile = ""
		c.Log = ""
		c.Adoptions = nil
		c.Sites = nil
		c.SettingsReplace = nil
		c.clearSiteKeys()
		if c.VM != nil {
			c.VM = new(*c.VM)
			c.VM.Ports = nil
		}
		if c.Enrol != nil {
			c.Enrol = new(Enrol)
		}
		return reflect.ValueOf(c)
	}
	other := fixed(*b)
	for field, v := range fixed(*a).Fields() {
		if field.IsExported() && !reflect.DeepEqual(v.Interface(), other.FieldByIndex(field.Index).Interface()) {
			keys = append(keys, field.Tag.Get("toml"))
		}
	}
	return keys
}

// clearSiteKeys clears the top-level keys that a hub can set too, because a site applies those while it runs.
func (c *Config) clearSiteKeys() {
	for key := range reflect.TypeFor[Sites]().Fields() {
		own := reflect.ValueOf(c).Elem().FieldByName(key.Name)
		if own.IsValid() && key.Type != reflect.TypeFor[*SiteSplit]() {
			own.SetZero()
		}
	}
}

// fixedSplit returns the part of the [split] table that is in use from start-up on, or nil. That is the
// port for redirected clients, and the table itself if it decides where a [[tls]] table decrypts.
func (c *Config) fixedSplit() *Split {
	if c.Split == nil ||
		(c.Split.Redirect == 0 && !slices.ContainsFunc(c.TLS, func(t TLS) bool { return c.isSiteTLS(&t) })) {
		return nil
	}
	return &Split{Redirect: c.Split.Redirect}
}

var errStaleCredential = errors.New("the old key stays in use: " +
	"the key file has changed, but systemd passes it to the gateway only at start-up; run: systemctl restart sheaf")

// CheckCredential returns an error if the key file has changed since systemd copied it.
//
// Only sheaf itself needs this.
func CheckCredential(start, now *Config) error {
	a, b := start.KeyOriginal, now.KeyOriginal
	if a == nil || b == nil || (os.SameFile(a, b) && a.ModTime().Equal(b.ModTime())) {
		return nil
	}
	return errStaleCredential
}
