#!/bin/sh
# inputs.sh code|pages STEP lists the committed files on which the result of a step depends, with their hashes.
# The pages are listed apart, because a change to them repeats only the step's tests of pages.
#
# A step depends on every file that is not excluded here, so a new file or a new step is never overlooked.
# For a step whose result the files do not determine, the script fails, and steps.sh then keeps no pass.
set -euf
kind=${1:?usage: inputs.sh code|pages STEP} step=${2:?usage: inputs.sh code|pages STEP}

pages='docs README.md SECURITY.md CHANGELOG.md tools/README.md'
no_pages=$(printf ':!%s ' $pages)

list() { git ls-files --stage -- "$@"; }

# The test files of a package can affect only the steps that compile that package's tests.
case $kind:$step in
code:vet-slim | code:vet-darwin | code:test-cross | code:fuzz-short | code:test-gvisor)
	list . $no_pages
	;;
code:quality | code:simulate-fixed)
	list . $no_pages ':!*_test.go' ':!e2e' ':!packaging'
	list tools/simulate
	;;
code:e2e-rest)
	list . $no_pages ':!*_test.go'
	list e2e
	;;
code:test-packages)
	list . $no_pages ':!e2e/*_test.go' ':!tools/simulate/*_test.go'
	;;
code:vuln)
	# The vulnerability database changes without a commit.
	exit 1
	;;
code:*)
	list .
	;;
pages:test-gvisor | pages:e2e-rest | pages:test-packages)
	list $pages
	;;
pages:*) ;;
*)
	echo "inputs.sh: the kind is code or pages, not $kind" >&2
	exit 2
	;;
esac
