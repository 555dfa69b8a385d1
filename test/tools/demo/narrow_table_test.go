//go:build linux

package main

import "testing"

func TestOnlyTheTableOfNodesLosesColumns(t *testing.T) {
	const reply = `cluster pen, seen from pen3: quorum, 2 of 3 alive

NODE   ROLE   STATE           ADDRESS         PRIO  APPLIED  LAG  ELIGIBLE          VERSION  FILE
pen1   voter  silent for 3s   10.0.0.11:7950  0     74       60   no: not heard of  1.9.0    same
pen3*  voter  HOLDER(quorum)  10.0.0.13:7950  0     134      0    yes               1.9.0    same
warning: pen1 is silent
`
	const want = `cluster pen, seen from pen3: quorum, 2 of 3 alive

NODE   ROLE   STATE           ADDRESS         ELIGIBLE
pen1   voter  silent for 3s   10.0.0.11:7950  no: not heard of
pen3*  voter  HOLDER(quorum)  10.0.0.13:7950  yes
warning: pen1 is silent
`
	if got := nodeTable.ReplaceAllStringFunc(reply, narrowTable); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
