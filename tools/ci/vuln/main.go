// Vuln runs govulncheck on the packages that it is given, and fails where that finds a known
// vulnerability that they can reach. Where the database cannot be had, it says within five
// seconds that nothing was checked, and does not fail.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"time"
)

const govulncheck = "golang.org/x/vuln/cmd/govulncheck@v1.10.0"

func main() {
	db := flag.String("db", "https://vuln.go.dev", "`URL` of Go's vulnerability database, or of a mirror")
	flag.Parse()
	cmd := exec.Command("go", append([]string{"run", govulncheck, "-db", *db}, flag.Args()...)...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := check(*db, cmd.Run, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "govulncheck:", err)
		os.Exit(1)
	}
}

// check returns what scan does if the database answers.
func check(db string, scan func() error, out io.Writer) error {
	answer, err := (&http.Client{Timeout: 5 * time.Second}).Get(db + "/index/db.json.gz")
	if err == nil {
		answer.Body.Close()
		if answer.StatusCode == http.StatusOK {
			return scan()
		}
		err = errors.New(answer.Status)
	}
	_, err = fmt.Fprintf(out, "govulncheck: NOT RUN, nothing was checked: its database %s cannot be had: %v\n", db, err)
	return err
}
