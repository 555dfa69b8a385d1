package facts

// Requests are the figures of the HTTP requests of a service or a server. An error is a request
// that got a 5xx response, or none although its client waited.
type Requests struct {
	Total     uint64  `json:"total"` // since the process started, like Errors
	Errors    uint64  `json:"errors"`
	PerSecond float64 `json:"per_second"` // in the last 5 to 10 seconds

	// Of the last minute.
	Recent     uint64  `json:"recent"`
	ErrorShare float64 `json:"error_share"`                // from 0 to 1
	TimeUS     int64   `json:"response_time_us,omitempty"` // the mean; absent if there was no response

	// ClientErrorShare is the share of 4xx responses in the last minute. They do not count as errors.
	ClientErrorShare float64 `json:"client_error_share,omitempty"`
	// RedirectShare is the share of 3xx responses in the last minute.
	RedirectShare float64 `json:"redirect_share,omitempty"`
}

// Latest describes the last ten requests of a server, however old they are, or all of the last 5 to 10 seconds
// if those are more.
type Latest struct {
	Count            uint64  `json:"count"`
	ErrorShare       float64 `json:"error_share,omitempty"`
	ClientErrorShare float64 `json:"client_error_share,omitempty"`
	Stale            bool    `json:"stale,omitempty"` // none has come for ten minutes
}
