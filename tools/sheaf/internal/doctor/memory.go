package doctor

import "sheaf/tools/sheaf/internal/view"

// checkMemory reports a running gateway that has no memory for further peers or split connections,
// or for its peers' tables.
func (d *doctor) checkMemory() {
	m := d.running.Memory
	if problem, fix := view.MemoryShortage(m); problem != "" {
		d.fail(subjectMemory, plain(fix), "%s: %s", problem, view.MemoryUse(m))
	} else if problem, fix := view.MemoryCost(m); problem != "" {
		d.warn(subjectMemory, plain(fix), "%s: %s", problem, view.MemoryUse(m))
	}
}
