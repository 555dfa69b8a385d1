// Runner does for the scripts in .ci what a shell cannot:
//
//	runner using NAME DIR...   prints a pattern for -run or -skip: the tests that use NAME
//	runner changed COMMIT      prints each package whose tests have changed since, and their pattern
//	runner sources PACKAGE...  lists the files from which the packages are built
//	runner inputs NAME DIR...  lists the files on which the tests that use NAME depend
//	runner pause COMMAND...    runs a command, and pauses its processes for 250 ms at random
//	runner print [FILE]        turns go test -json into plain output, and appends the events to FILE
//	runner slowest FILE...     lists the twenty slowest tests in files of events
//
// NAME is an imported package, such as racedetector, or a name in one, such as rig.Long. Every
// test uses testing.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "runner:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	switch {
	case len(args) > 2 && args[0] == "using":
		tests, err := testsUsing(args[1], args[2:])
		if err == nil {
			fmt.Println(pattern(tests))
		}
		return err
	case len(args) == 2 && args[0] == "changed":
		return printChanged(os.Stdout, args[1])
	case len(args) > 1 && args[0] == "sources":
		return printSources(os.Stdout, args[1:])
	case len(args) > 2 && args[0] == "inputs":
		return printInputs(os.Stdout, args[1], args[2:])
	case len(args) > 1 && args[0] == "pause":
		return runWithPauses(args[1:])
	case len(args) == 1 && args[0] == "print":
		return printPlain(os.Stdout, io.Discard, os.Stdin)
	case len(args) == 2 && args[0] == "print":
		kept, err := os.OpenFile(args[1], os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
		if err != nil {
			return err
		}
		return errors.Join(printPlain(os.Stdout, kept, os.Stdin), kept.Close())
	case len(args) > 1 && args[0] == "slowest":
		return printSlowest(os.Stdout, 20, args[1:])
	}
	return errors.New("usage: runner (using NAME DIR... | changed COMMIT | sources PACKAGE... | inputs NAME DIR... | pause COMMAND... | print [FILE] | slowest FILE...)")
}

func pattern(tests []string) string { return "^(" + strings.Join(tests, "|") + ")$" }
