//go:build slim

package replay

func (r *runner) writeHTML(result) error { return errNoHTML }

// slim is true in the slim build, where the linker drops the code that it guards.
const slim = true
