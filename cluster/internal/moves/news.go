package moves

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"pen/cluster/internal/transport"
)

// tenureJSON is a Tenure on the wire: clocks differ, so its beginning is an age.
type tenureJSON struct {
	Tenure
	Age time.Duration `json:"age_ns"`
}

const (
	// maxNewsBytes leaves room for a full record with the longest texts, all escaped.
	maxNewsBytes = maxTenures << 12
	// maxAge keeps the sums of times far from an overflow.
	maxAge = 50 * 365 * 24 * time.Hour
)

// News encodes the tenures that have changed after the given version, for Merge on another node. It
// also returns the current version. The encoding is never empty.
func (r *Record) News(after Version, now time.Time) ([]byte, Version) {
	changed := []tenureJSON{}
	r.mu.Lock()
	for _, e := range r.entries {
		if e.changed > after {
			// A tenure may have been extended since the caller read its clock.
			changed = append(changed, tenureJSON{e.Tenure, max(now.Sub(e.Began), e.Length)})
		}
	}
	version := r.version
	r.mu.Unlock()
	news, _ := json.Marshal(changed) // these types always have an encoding
	return news, version
}

// Merge adds the result of another node's News, which has arrived at the given time. After an error,
// nothing has changed.
func (r *Record) Merge(news []byte, now time.Time) error {
	all, err := parseNews(news)
	if err != nil {
		return fmt.Errorf("read the list of holders: %w", err)
	}
	for _, t := range all {
		t.Began = now.Add(-t.Age)
		t.Reason = transport.ReasonText(t.Reason)
		t.Observed = transport.ReasonText(t.Observed)
		t.Yielded = transport.ReasonText(t.Yielded)
		r.Add(t.Tenure)
	}
	return nil
}

func parseNews(news []byte) (all []tenureJSON, _ error) {
	if len(news) > maxNewsBytes {
		return nil, fmt.Errorf("%d bytes are too many", len(news))
	}
	if err := json.Unmarshal(news, &all); err != nil {
		return nil, err
	}
	if len(all) > maxTenures {
		return nil, fmt.Errorf("%d entries are too many", len(all))
	}
	for _, t := range all {
		switch {
		case t.Node.IsZero():
			return nil, errors.New("an entry names no node")
		case t.Length < 0, t.Length > t.Age, t.Age > maxAge:
			return nil, fmt.Errorf("an entry that is %v old cannot have lasted %v", t.Age, t.Length)
		}
	}
	return all, nil
}
