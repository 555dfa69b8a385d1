// Package checks judges settings that parse. It finds those that are invalid, cannot act, or are probably
// unintended, and changes neither a plan nor the state.
//
// A Checker judges a whole configuration, and Judge what one command adds to it. checker.go has the order of
// the checks, findings.go the kinds of findings, and each other file the checks of one topic. What depends on
// the machine is in package preflight, and what is wrong within a single line is an error of the parser.
package checks
