package textset

import (
	"bytes"
	"sort"
)

// An automaton finds texts by the method of Aho and Corasick. Each state stands for the beginning of a text,
// and state 0 for the empty one. States are numbered by that length, so the successors of one are adjacent.
// It takes 9 bytes for each byte of its texts, and at most two steps for each byte of a value, on average.
type automaton struct {
	states  []node
	labels  []byte     // by state: its last byte
	initial [256]int32 // the successors of state 0, by their labels
}

type node struct {
	successors int32 // the first of them; those of the next state follow the last
	fallback   int32 // the longest other state with which this one ends, or matched
}

// matched marks a state that ends with a whole text. A search ends there, so it has no successors.
const matched = -1

func (a *automaton) matches(state int32) bool { return a.states[state].fallback == matched }

// newAutomaton builds the automaton for sorted texts in lower case. There must be at least one.
func newAutomaton(texts []string) *automaton {
	most := 2 // state 0, and the end of the successors
	for _, text := range texts {
		most += len(text)
	}
	a := &automaton{states: make([]node, 1, most), labels: make([]byte, 1, most)}
	state := int32(0)
	level := [][]string{texts} // for each state of one length, the texts that begin with it
	var deeper [][]string
	for length := 0; len(level) > 0; length++ {
		for _, texts := range level {
			n := &a.states[state]
			n.successors = int32(len(a.states))
			if len(texts[0]) == length || a.matches(n.fallback) {
				n.fallback = matched
			}
			for len(texts) > 0 && n.fallback != matched {
				label := texts[0][length]
				end := sort.Search(len(texts), func(i int) bool { return texts[i][length] > label })
				a.addSuccessor(state, label)
				deeper = append(deeper, texts[:end])
				texts = texts[end:]
			}
			state++
		}
		level, deeper = deeper, level[:0]
	}
	a.states = append(a.states, node{successors: state})
	return a
}

// addSuccessor adds a state. All shorter states must have their successors.
func (a *automaton) addSuccessor(of int32, label byte) {
	var added node
	if of == 0 {
		a.initial[label] = int32(len(a.states))
	} else {
		added.fallback = a.next(a.states[of].fallback, label)
	}
	a.states = append(a.states, added)
	a.labels = append(a.labels, label)
}

// next returns the longest state with which state, followed by c, ends.
func (a *automaton) next(state int32, c byte) int32 {
	for state != 0 {
		n := &a.states[state]
		if i := bytes.IndexByte(a.labels[n.successors:a.states[state+1].successors], c); i >= 0 {
			return n.successors + int32(i)
		}
		state = n.fallback
	}
	return a.initial[c]
}

// occursIn reports whether value contains one of the texts.
func (a *automaton) occursIn(value []byte) bool {
	state := int32(0)
	for _, c := range value {
		if a.matches(state) {
			return true
		}
		state = a.next(state, lower(c))
	}
	return a.matches(state)
}

// lower returns c, in lower case if it is an ASCII letter.
func lower(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		return c + 'a' - 'A'
	}
	return c
}
