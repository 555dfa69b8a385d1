// Package history keeps the traffic of the last ten minutes, so that the web page can show what
// happened before it was opened. Its memory is bounded, and nothing is stored on disk.
package history

import (
	"cmp"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"sync"
	"time"
)

const (
	// Step is the interval between samples.
	Step = 5 * time.Second
	// Length is the number of samples in a series.
	Length = int(10 * time.Minute / Step)
	// MaxSeries bounds the services and servers that have a history; each takes 3.5 KiB.
	MaxSeries = 500
)

// WholeService is the Key.Server of a service's own series.
const WholeService = -1

// Key identifies a series.
type Key struct {
	Service string `json:"service"`
	Server  int    `json:"server"`
}

// A Reading is the counters of a service or a server at one moment.
type Reading struct {
	Key
	Connects  uint64        // for a service, its accepted clients
	Failures  uint64        // for a service, its refused clients
	Bytes     uint64        // in both directions
	FirstByte time.Duration // a running mean; 0: unknown
	HTTP      bool          // it has Requests
	Requests  Requests
}

// Series is the history of a service or a server. The rates are per second.
type Series struct {
	Key
	Connects  Samples `json:"connects"`
	Failures  Samples `json:"failures"`
	Bytes     Samples `json:"bytes"`
	FirstByte Samples `json:"first_byte_ms"` // unknown while there is no traffic

	// Unknown without HTTP.
	Requests     Samples `json:"requests"`
	Errors       Samples `json:"errors"`
	ResponseTime Samples `json:"response_ms"` // the mean; unknown while there is no response
}

func (s *Series) all() [7]*Samples {
	return [7]*Samples{&s.Connects, &s.Failures, &s.Bytes, &s.FirstByte, &s.Requests, &s.Errors, &s.ResponseTime}
}

// shift makes room for n samples, which are unknown.
func (s *Series) shift(n int) {
	for _, samples := range s.all() {
		for i := copy(samples[:], samples[n:]); i < Length; i++ {
			samples[i] = unknown
		}
	}
}

// UnmarshalJSON leaves the samples unknown that the sender does not have.
func (s *Series) UnmarshalJSON(b []byte) error {
	type fields Series
	s.shift(Length)
	return json.Unmarshal(b, (*fields)(s))
}

// Samples has a value for each Step, the newest last. An unknown value is NaN, and null in JSON.
type Samples [Length]float32

var unknown = float32(math.NaN())

func known(v float32) bool { return !math.IsNaN(float64(v)) }

// MarshalJSON writes the samples with three significant digits, from the oldest known one on.
func (s Samples) MarshalJSON() ([]byte, error) {
	first := slices.IndexFunc(s[:], known)
	if first < 0 {
		return []byte("[]"), nil
	}
	b := []byte{'['}
	for _, v := range s[first:] {
		switch {
		case !known(v):
			b = append(b, "null"...)
		case v >= 100:
			b = strconv.AppendFloat(b, float64(v), 'f', 0, 32)
		default:
			b = strconv.AppendFloat(b, float64(v), 'g', 3, 32)
		}
		b = append(b, ',')
	}
	b[len(b)-1] = ']'
	return b, nil
}

// UnmarshalJSON reads the newest Length values. Missing ones are unknown.
func (s *Samples) UnmarshalJSON(b []byte) error {
	var values []*float32
	if err := json.Unmarshal(b, &values); err != nil {
		return err
	}
	for i := range s {
		s[i] = unknown
		if j := i + len(values) - Length; j >= 0 && values[j] != nil {
			s[i] = *values[j]
		}
	}
	return nil
}

// History is the answer of /api/v1/history.
type History struct {
	StepSeconds int      `json:"step_seconds"`
	Length      int      `json:"length"` // of a complete series
	Series      []Series `json:"series"`
	Omitted     int      `json:"omitted"` // series beyond MaxSeries
}

// Tail returns h with only the newest n samples of each series. It reuses h's memory.
func (h History) Tail(n int) History {
	for i := range h.Series {
		for _, samples := range h.Series[i].all() {
			for j := range max(Length-n, 0) {
				samples[j] = unknown
			}
		}
	}
	return h
}

// A Recorder turns readings into a History. The zero value is ready, and safe for concurrent use.
type Recorder struct {
	mu      sync.Mutex // guards the rest
	series  map[Key]*recorded
	last    time.Time // when Record was last called
	omitted int
}

type recorded struct {
	Series
	reading Reading
	at      time.Time // of the reading
	active  time.Time // when it last had traffic, or began
}

// Record adds a sample to each series; call it every Step. Series without a reading are dropped.
// While serving is false, as on a standby, the samples are unknown rather than zero.
func (r *Recorder) Record(now time.Time, readings []Reading, serving bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.series == nil {
		r.series = map[Key]*recorded{}
	}
	r.omitted = max(len(readings)-MaxSeries, 0)
	steps := int(min(max(now.Sub(r.last).Round(Step)/Step, 1), time.Duration(Length)))
	r.last = now
	for _, reading := range readings[:len(readings)-r.omitted] {
		s := r.series[reading.Key]
		if s == nil {
			s = &recorded{Key: reading.Key, active: now}
			s.shift(Length)
			r.series[reading.Key] = s
		} else {
			s.shift(steps)
			if serving {
				s.sample(reading, now)
			}
		}
		s.reading = reading
		s.at = now
	}
	for key, s := range r.series {
		if !s.at.Equal(now) {
			delete(r.series, key)
		}
	}
}

// sample sets the newest sample from the growth of the counters. They start again when a server's
// address changes.
func (s *recorded) sample(r Reading, now time.Time) {
	const newest = Length - 1
	before, seconds := s.reading, now.Sub(s.at).Seconds()
	if r.Connects < before.Connects || r.Failures < before.Failures || r.Bytes < before.Bytes || seconds <= 0 {
		return
	}
	rate := func(grown uint64) float32 { return float32(float64(grown) / seconds) }
	s.Connects[newest], s.Failures[newest], s.Bytes[newest] = rate(r.Connects-before.Connects),
		rate(r.Failures-before.Failures),
		rate(r.Bytes-before.Bytes)
	if r.HTTP && !r.Requests.restarted(before.Requests) {
		grown := r.Requests.since(before.Requests)
		s.Requests[newest], s.Errors[newest] = rate(grown.Total), rate(grown.Errors)
		if grown.Answered > 0 {
			s.ResponseTime[newest] = float32(grown.MeanTime().Seconds() * 1000)
		}
	}
	if r.Connects == before.Connects && r.Bytes == before.Bytes {
		return
	}
	s.active = now
	if r.FirstByte > 0 {
		s.FirstByte[newest] = float32(r.FirstByte.Seconds() * 1000)
	}
}

// Fill takes the samples that are unknown here from the history of another node, which has served
// clients at that time. Samples are matched by age, so the nodes' clocks need not agree.
func (r *Recorder) Fill(other History) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range other.Series {
		ours := r.series[other.Series[i].Key]
		if ours == nil {
			continue
		}
		for k, theirs := range other.Series[i].all() {
			samples := ours.all()[k]
			for j := range samples {
				if !known(samples[j]) {
					samples[j] = theirs[j]
				}
			}
		}
	}
}

// Idle returns how long a series has had no traffic; 0 if it is not recorded.
func (r *Recorder) Idle(key Key) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s := r.series[key]; s != nil {
		return s.at.Sub(s.active)
	}
	return 0
}

// History returns a copy of all series, ordered by service and server.
func (r *Recorder) History() History {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := History{
		StepSeconds: int(Step / time.Second),
		Length:      Length,
		Series:      make([]Series, 0, len(r.series)),
		Omitted:     r.omitted,
	}
	for _, s := range r.series {
		h.Series = append(h.Series, s.Series)
	}
	slices.SortFunc(h.Series, func(a, b Series) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), a.Server-b.Server)
	})
	return h
}
