package doctor

import (
	"regexp"
	"strings"
	"testing"

	"sheaf/tools/sheaf/internal/base/display"
)

func TestFindingsStayInTheirColumn(t *testing.T) {
	out := display.NewBuffer(50)
	d := &doctor{out: display.Wrapped(out)}
	fix := fixf("open the port of the tunnel with: %s", "ufw allow 4747 comment sheaf").then("reload")
	d.fail(subjectKey, fix, "this sentence is too long for one line of the terminal")
	d.printCause()

	const want = `FAIL  key            this sentence is too long for
                     one line of the terminal
                     fix: open the port of the
                          tunnel with:
                      ufw allow 4747 comment sheaf
                          then run here:
                          sudo sheaf reload
start with: this sentence is too long for one line
            of the terminal
       fix: open the port of the tunnel with:
            ufw allow 4747 comment sheaf
            then run here: sudo sheaf reload
`
	if out.String() != want {
		t.Errorf("got:\n%s", out)
	}
}

// A fix with a program that package display does not know fails here.
func TestFixesStayWholeWithoutSudo(t *testing.T) {
	rootCommand := regexp.MustCompile(`"sudo [^"]*|sudo .*`)
	withoutSudo := strings.NewReplacer("sudo ", "").Replace
	for name, c := range checkCases {
		t.Run(name, func(t *testing.T) {
			x := &trial{T: t, fakeHost: newFakeHost(t), broken: true}
			c.prepare(x)
			for _, line := range x.findings(name) {
				got := display.Hang("", withoutSudo(line), 1)
				for _, command := range rootCommand.FindAllString(line, -1) {
					if !strings.Contains(got, withoutSudo(command)) {
						t.Errorf("a terminal breaks %s", command)
					}
				}
			}
		})
	}
}
