package dnsmatch

import (
	"encoding/binary"
	"testing"
)

const (
	asks     = "\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00" // headers after the id
	answers  = "\x81\x80\x00\x01\x00\x01\x00\x00\x00\x00"
	refuses  = "\x81\x05\x00\x00\x00\x00\x00\x00\x00\x00"
	question = "\x03wWw\x00\x00\x41\x00\x01"
)

func TestWhatAnswersAQuery(t *testing.T) {
	for name, c := range map[string]struct {
		reply string
		want  bool
	}{
		"the answer":               {"id" + answers + question + "record", true},
		"another case":             {"id" + answers + "\x03www\x00\x00\x41\x00\x01", true},
		"an error":                 {"id" + refuses, true},
		"an error for another id":  {"ID" + refuses, false},
		"another id":               {"ID" + answers + question, false},
		"another name":             {"id" + answers + "\x03ftp\x00\x00\x41\x00\x01", false},
		"a type in the other case": {"id" + answers + "\x03wWw\x00\x00\x61\x00\x01", false},
		"another class":            {"id" + answers + "\x03wWw\x00\x00\x41\x00\x03", false},
		"half a question":          {"id" + answers + question[:8], false},
		"records without question": {"id\x81\x80\x00\x00\x00\x01\x00\x00\x00\x00" + question, false},
		"half a header":            {"id" + refuses[:9], false},
	} {
		var p Pending
		p.Add([]byte("id"+asks+question+"options"), 0)
		if got := p.Answer([]byte(c.reply)); got != c.want || got != (len(p) == 0) {
			t.Errorf("%s: got %v with %d pending, want %v", name, got, len(p), c.want)
		}
	}
}

func TestWhatIsAQuery(t *testing.T) {
	for datagram, want := range map[string]bool{
		"id" + asks + question:                     true,
		"id" + asks + question + "options":         true,
		"id" + asks + question[:8]:                 false,
		"id" + asks + "\xc0\x0c\x00\x01\x00\x01":   false,
		"id" + asks:                                false,
		"id\x81" + asks[1:] + question:             false, // a response
		"id\x28" + asks[1:] + question:             false, // an update
		"id\x01\x00\x00\x02" + asks[4:] + question: false,
		"id\x01\x00" + answers[2:] + question:      false,
		"":                                         false,
	} {
		if got := IsQuery([]byte(datagram)); got != want {
			t.Errorf("%q: got %t, want %t", datagram, got, want)
		}
	}
}

func TestAQueryWithoutQuestionCollectsNoAnswers(t *testing.T) {
	var p Pending
	p.Add([]byte("id"+asks), 0)
	if p.Answer([]byte("id" + answers + question)) {
		t.Error("it got the answer to another query")
	}
}

func TestTheOldestQueryIsForgotten(t *testing.T) {
	message := func(id int) []byte { return append(binary.BigEndian.AppendUint16(nil, uint16(id)), asks+question...) }
	var p Pending
	for id := range MaxPending + 1 {
		p.Add(message(id), 0)
	}
	for id, want := range map[int]bool{0: false, 1: true, MaxPending: true} {
		if got := p.Answer(message(id)); got != want {
			t.Errorf("query %d: got %v, want %v", id, got, want)
		}
	}
}

func FuzzEachQueryIsAnsweredOnce(f *testing.F) {
	f.Add([]byte("id" + asks + question))
	f.Add([]byte("id" + asks + "\xc0\x0c\x00\x01\x00\x01"))
	f.Fuzz(func(t *testing.T, message []byte) {
		if IsQuery(message) && len(message) < headerSize+1+typeAndClass {
			t.Error("a query without room for a question")
		}
		var p Pending
		p.Add(message, 0)
		p.Add(message, 0)
		for i := range 3 {
			if got, want := p.Answer(message), i < 2 && len(message) >= headerSize; got != want {
				t.Errorf("reply %d: got %v, want %v", i, got, want)
			}
		}
	})
}
