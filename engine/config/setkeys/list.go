package setkeys

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"sheaf/engine/config/binding"
	"sheaf/engine/config/sitekeys"
	"sheaf/internal/base/advice"
	"sheaf/parsers"
)

// An operator says how a change combines its items with a list.
type operator int

const (
	opAssign   operator = iota // KEY=ITEMS
	opAdd                      // KEY+=ITEMS
	opSubtract                 // KEY-=ITEMS
)

// editableLists returns the keys that accept all operators.
func editableLists() (names []string) {
	for _, k := range keys {
		if k.Kind == sitekeys.Set {
			names = append(names, k.Name)
		}
	}
	return names
}

// cutOperator takes the operator from the text before an equals sign.
func cutOperator(text string) (name string, op operator) {
	if name, ok := strings.CutSuffix(text, "+"); ok {
		return name, opAdd
	}
	if name, ok := strings.CutSuffix(text, "-"); ok {
		return name, opSubtract
	}
	return text, opAssign
}

func (c Change) checkOperator() error {
	switch {
	case c.op == opAssign && c.Key == KeyReach: // The user could take it for a restriction.
		return errors.New(
			"each site keeps its own reach, so write reach+= to add a destination, or reach-= to take that back")
	case c.op == opAssign:
		return nil
	case find(c.Key).Kind != sitekeys.Set:
		return fmt.Errorf("+= and -= apply only to %s", strings.Join(editableLists(), ", "))
	case len(c.items()) == 0:
		return errors.New("expected a value")
	}
	return nil
}

func (e *editor) editList(c Change) {
	if c.Key == KeyReach && c.op == opSubtract {
		c = e.withdraw(c)
	}
	items, err := c.combine(e.currentList(c.Key))
	e.fail(err)
	e.lists[c.Key] = items
	// Only for routes does an empty list differ from none.
	if c.Removes() || (len(items) == 0 && c.Key != KeyRoutes) {
		e.remove(c.Key)
		return
	}
	e.set(c.Key, quoteList(items))
}

// currentList returns the list to which a change applies. A list of routes replaces the one that the sites
// have, so it starts as a copy of that.
func (e *editor) currentList(key string) []string {
	switch items, edited := e.lists[key]; {
	case edited:
		return items
	case key == KeyRoutes:
		return texts(e.file.Access().listedRoutes())
	case key == KeyAdopt:
		return e.file.Adopted()
	case key == KeyReach:
		return e.sites().Reach
	case e.file.scope.Local:
		return e.file.cfg.Protocols
	}
	return e.sites().Protocols
}

// combine returns what the change makes of a list.
func (c Change) combine(current []string) ([]string, error) {
	switch items := c.items(); {
	case c.op == opSubtract:
		return c.subtractFrom(current)
	case c.Key == sitekeys.Protocols && len(items) > 0: // Naming one broker never drops another.
		_, err := binding.Registry(items)
		return binding.Add(current, items...), err
	case c.op == opAssign:
		return items, nil
	case c.Key == KeyRoutes && len(current) == 0:
		return nil, errors.New("the hub has no list of routes to add to: name them all with routes=")
	default:
		return union(current, items), nil
	}
}

func (c Change) subtractFrom(current []string) ([]string, error) {
	rest := slices.Clone(current)
	for _, item := range c.items() {
		switch {
		case slices.ContainsFunc(current, sameAs(item)):
			rest = slices.DeleteFunc(rest, sameAs(item))
		case c.Key == KeyReach:
			return nil, advice.Errorf(
				`%q was not added by init, by invite, or with reach+= and the same --site, if any; "%s" lists the destinations`,
				item, advice.Here("sheaf set"))
		default:
			return nil, fmt.Errorf("%q is not in the list of %s, which is %s",
				item, c.Key, cmp.Or(sitekeys.ListText(current), "empty"))
		}
	}
	return rest, nil
}

// union returns a copy of a list, with those of the items that it lacks.
func union(current, items []string) []string {
	all := slices.Clone(current)
	isListed := map[string]bool{} // The lists' limits apply only to the result, so there may be thousands of items.
	for _, item := range current {
		isListed[canonical(item)] = true
	}
	for _, item := range items {
		if spelling := canonical(item); !isListed[spelling] {
			isListed[spelling] = true
			all = append(all, item)
		}
	}
	return all
}

// sameAs returns a function that matches every spelling of an item.
func sameAs(item string) func(string) bool {
	item = canonical(item)
	return func(other string) bool { return canonical(other) == item }
}

func canonical(item string) string {
	if server, err := netip.ParseAddrPort(item); err == nil {
		return server.String()
	}
	if p := parsePrefix(item); p.IsValid() {
		return p.String()
	}
	if b, err := parsers.ParseBinding(item); err == nil {
		return b.String()
	}
	return item
}

func texts(prefixes []netip.Prefix) (all []string) {
	for _, p := range prefixes {
		all = append(all, p.String())
	}
	return all
}
