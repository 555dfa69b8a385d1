package commands

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"pen/internal/admin/replies"
	"pen/internal/config"
	"pen/proxy"
	"pen/state"
)

// client answers `client ADDRESS`: which server the client has, and which it would get now, in one
// service or in each. It writes a line for each service, and lines for some of the client's
// connections. For a terminal, replies.ClientText turns them into sentences.
func (h *Handler) client(ctx context.Context, r request) error {
	address, _ := config.ClientAddress(r.arg(0))
	services := h.State.View().Services
	name := r.arg(1)
	if r.namesService() {
		name = r.Service
	}
	if name != "" {
		s := h.State.View().Service(name)
		if s == nil {
			return replyError(r.w, config.UnknownService(h.State.View(), name))
		}
		services = []*state.Service{s}
	}
	if h.forwardToHolder(ctx, r) {
		return nil
	}
	visits := h.visitsElsewhere(ctx, r)
	now, others := h.Clock.At(time.Now()), h.askOthers(ctx, r, h.standbysServe(services...))
	for _, s := range services {
		if name == "" && h.isPlaceholder(s) {
			continue
		}
		if found, ok := h.Proxy.FindClient(s.Name, address); ok {
			visits.update(&found, s, now)
			h.writeClient(r.w, s, address, &found, now, others.of(s.Name))
		}
	}
	writeSilent(r.w, others.silent)
	h.writeStandbyNote(r.w)
	return nil
}

// writeClient writes the lines about a client in one service. elsewhere are the lines of its
// connections on draining nodes.
func (h *Handler) writeClient(
	w *bufio.Writer,
	s *state.Service,
	address netip.Addr,
	found *proxy.ClientInfo,
	now state.Time,
	elsewhere []string,
) {
	fmt.Fprintf(w, "%s service %s known %s", address, s.Name, yesNo(found.Known))
	if found.Known {
		fmt.Fprintf(w, " server %s%s", slotText(s.Numbers.Of(found.Server)), serverText(s, found.Server))
		if found.Since != 0 {
			fmt.Fprintf(w, " since %d got %s", max(now-found.Since, 0)/1000, found.Reason)
		}
		fmt.Fprintf(w, " used %d connects %d sx %d rx %d", max(now-found.Used, 0)/1000, found.Connects, found.Sent, found.Received)
	}
	fmt.Fprintf(w, " conn %d", found.Current+len(elsewhere))
	switch {
	case slices.Contains([]string{"banned", "maintenance", "respond"}, found.Refusal):
		w.WriteString(" next none why none")
		h.writeRefusal(w, s, address, found)
	case !config.Direct(s): // direct server return chooses per packet, see direct.Choice
		fmt.Fprintf(w, " next %s why %s", slotText(s.Numbers.Of(found.Next)), found.NextReason)
		h.writeRefusal(w, s, address, found)
	}
	h.writeSpeed(w, s, found.Server)
	writeRequestRules(w, s)
	if f := h.serviceFacts(h.Proxy, s); found.Refusal == "" &&
		(f.Maintenance != "" || f.ErrorShare >= nearlyAll || f.Abandoned != "" || len(uncertifiedNames(&f)) > 0) {
		fmt.Fprintf(w, " service_status %s", oneWord(f.Text))
	}
	fmt.Fprintln(w)
	for _, c := range found.Conns {
		fmt.Fprintf(w, "connection %d service %s server %s state %s%s\n",
			c.Slot, s.Name, slotText(s.Numbers.Of(c.Server)), connText(&c), waitText(&c))
	}
	w.WriteString(strings.Join(elsewhere, ""))
}

// writeRequestRules writes what decides about each request, and so is beyond a lookup by address.
func writeRequestRules(w *bufio.Writer, s *state.Service) {
	closesAll := func(r state.Restriction) bool {
		return r.Kind == state.RestrictDeny && r.Path == "" && r.Except == "" && r.When.IsZero()
	}
	switch {
	case slices.ContainsFunc(s.Restrictions, closesAll):
		w.WriteString(" paths closed")
	case len(s.Restrictions) > 0:
		w.WriteString(" paths restricted")
	}
	if s.HTTP.Cookie != "" && !s.HashesKey() {
		fmt.Fprintf(w, " cookie %s", s.HTTP.Cookie)
	}
}

// Client returns the reply to `client` as structured data, with a description in sentences. The services
// that have met the client come first.
func (h *Handler) Client(ctx context.Context, address string) (any, error) {
	a, ok := config.ClientAddress(address)
	if !ok {
		return nil, errors.New("expected the address of a client, such as 10.0.0.101")
	}
	s, reply := config.ParseControl("client " + a.String())
	if reply != nil {
		return nil, errors.New(strings.TrimSpace(reply.Text))
	}
	var b bytes.Buffer
	w := bufio.NewWriter(&b)
	if err := h.execute(ctx, request{Statement: s, by: "web", w: w}); err != nil {
		return nil, err
	}
	_ = w.Flush() // into memory
	known, ok := replies.Client(b.String())
	if !ok {
		return nil, errors.New("there is no service")
	}
	var met, others []replies.Object
	for _, s := range known["services"].([]replies.Object) {
		s["text"] = replies.ClientText(s)
		s["met"] = replies.HasMet(s)
		if replies.HasMet(s) {
			met = append(met, s)
		} else {
			others = append(others, s)
		}
	}
	known["services"] = append(met, others...)
	return known, nil
}

// writeRefusal writes why the client would be refused now, and when and why it was last refused.
func (h *Handler) writeRefusal(w *bufio.Writer, s *state.Service, client netip.Addr, info *proxy.ClientInfo) {
	if h.doctor.FirewallDrops(s.Name, client) {
		info.Refusal = "firewall" // its packets do not get as far as any other reason
	}
	fmt.Fprintf(w, " refusal %s", cmp.Or(info.Refusal, "nothing"))
	switch limits := &s.ClientLimits; info.Refusal {
	case "client_conn_max":
		fmt.Fprintf(w, " limit %d", limits.ConnMax)
	case "client_rate":
		fmt.Fprintf(w, " limit %d/%d", limits.Rate.N, limits.Rate.Seconds)
	case "request_rate":
		fmt.Fprintf(w, " limit %v", limits.Requests.Rate)
	case "banned":
		if b, ok := h.banOf(netip.PrefixFrom(client, client.BitLen())); ok {
			fmt.Fprintf(w, " ban %s ban_left %s", b.Clients(), secondsLeft(b))
		}
	case "respond":
		fmt.Fprintf(w, " status %d", s.HTTP.Respond)
	case "denied":
		fmt.Fprintf(w, " list %v", s.ClientACL)
		if list := h.State.View().List(s.ClientACL); list != nil {
			if i, _ := list.Decide(client, h.Proxy.Country); i >= 0 {
				fmt.Fprintf(w, " entry %s", oneWord(config.EntryText(list.Entries[i])))
			}
		}
	}
	if r := &info.Refused; r.Reason != "" {
		fmt.Fprintf(w, " refused %d refused_why %s", max(int64(time.Since(r.At)/time.Second), 0), r.Reason)
	}
}

// writeSpeed writes the condition of the client's server, and its time to first byte beside the
// median and the range of the others.
func (h *Handler) writeSpeed(w *bufio.Writer, s *state.Service, server int) {
	if server < 0 || server >= len(s.Servers) {
		return
	}
	lines := h.serverLines(h.Proxy, s)
	c := lines.conditionOf(server)
	fmt.Fprintf(w, " server_state %s", c.State)
	if c.Why != "" {
		fmt.Fprintf(w, " server_why %s", oneWord(c.Why))
	}
	own := lines.of(server).FirstByte
	if own == 0 {
		return
	}
	fmt.Fprintf(w, " first_byte_ms %d", own.Milliseconds())
	var others []time.Duration
	for i := range s.Servers {
		if t := lines.of(i).FirstByte; i != server && t > 0 {
			others = append(others, t)
		}
	}
	if len(others) > 0 {
		slices.Sort(others)
		fmt.Fprintf(w, " others_first_byte_ms %d", others[len(others)/2].Milliseconds())
		if fastest, slowest := others[0].Milliseconds(), others[len(others)-1].Milliseconds(); fastest != slowest {
			fmt.Fprintf(w, " others_min_first_byte_ms %d others_max_first_byte_ms %d", fastest, slowest)
		}
	}
}

// waitText says how long a connection has been idle, whether the kernel carries it, and how many
// bytes wait for a side that is not reading.
func waitText(c *proxy.ConnStats) string {
	text := fmt.Sprintf(" quiet %d", int64(c.Quiet/time.Second))
	if c.Promoted {
		text += " promoted yes"
	}
	if c.PendingDown > 0 {
		text += fmt.Sprintf(" client_owed %d", c.PendingDown)
	}
	if c.PendingUp > 0 {
		text += fmt.Sprintf(" server_owed %d", c.PendingUp)
	}
	return text
}

// slotText is a server's number, or emergency, abuse or none.
func slotText(i int) string {
	switch i {
	case state.Emergency:
		return "emergency"
	case state.Abuse:
		return "abuse"
	}
	if i < 0 {
		return "none"
	}
	return strconv.Itoa(i)
}

// serverText is the name and the address of a server, as key-value pairs.
func serverText(s *state.Service, i int) (text string) {
	server := s.Server(i)
	if server == nil || *server == (state.Server{}) {
		return ""
	}
	if server.Name != "" {
		text = " name " + server.Name
	}
	if server.Path() || server.HasIP() {
		text += " addr " + oneWord(address(server)) + " port " + strconv.Itoa(port(server))
	}
	return text
}

func connText(c *proxy.ConnStats) string {
	switch {
	case c.State&proxy.StateConnecting != 0:
		return "connecting"
	case c.State&proxy.StateServerClosed != 0 && c.State&proxy.StateClientClosed != 0:
		return "closing"
	case c.State&proxy.StateServerClosed != 0:
		return "server_closed"
	case c.State&proxy.StateClientClosed != 0:
		return "client_closed"
	}
	return "open"
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}
