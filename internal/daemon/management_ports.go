package daemon

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"pen/internal/admin/control"
	"pen/internal/admin/web"
	"pen/internal/config"
	"pen/internal/node/privileges"
	"pen/internal/node/self"
	"pen/state"
)

// openPorts opens the control, metrics and web ports, then the listeners that the seed needs. None
// of them accepts yet.
func (d *daemon) openPorts(ctx context.Context, seed state.Command, local *config.Local, who *privileges.User) error {
	view, err := d.state.View().Preview(seed)
	if err != nil {
		return err
	}
	if err := d.setAccess(local, local); err != nil {
		return err
	}
	switch err := d.listenForControl(ctx, view, local); {
	case errors.Is(err, errRootControl):
		d.log.Warn(err.Error()) // as the original: the service goes on without
	case err != nil:
		return err
	case who != nil:
		if err := d.control.Chown(who.UID, who.GID); err != nil {
			return err
		}
	}
	if err := d.listenForMetrics(ctx, local); err != nil {
		return err
	}
	if err := d.web.Configure(ctx, webSettings(local)); err != nil {
		return err
	}
	if !d.hasListeners() {
		return nil
	}
	err = privileges.ExplainLowPort(view, d.proxy.Prepare(d.revisions.WithFiles(d.host.files(view)), d.proxyLocal()))
	if err != nil && d.startsDespiteErrors() {
		d.log.Warn("cannot prepare the stored settings", "err", err)
		return nil
	}
	return err
}

// closePorts closes what openPorts opened, also if it was never served.
func (d *daemon) closePorts() {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	d.proxy.Drain(ended)
	_, _, _ = d.control.Close(), d.metrics.Close(), d.web.Close() // they never fail
}

// setAccess reads the token file of want and applies it together with the level for peers without a token.
// On an error the previous tokens stay, but the level is still applied: a mistake in the token file
// must not leave the port open. open has the addresses at which the ports are.
func (d *daemon) setAccess(want, open *config.Local) error {
	tokens, err := control.ReadTokens(want.Tokens)
	if err != nil {
		tokens = d.control.Tokens()
	}
	d.control.SetAccess(control.Access{Tokens: tokens, Anonymous: anonymousLevel(want, open)})
	return err
}

// anonymousLevel returns the level that want gives to peers without a token. Its default depends on the
// ports, so the lower one applies until they have moved from where open has them.
func anonymousLevel(want, open *config.Local) control.Level {
	unmoved := *open
	unmoved.Anonymous = want.Anonymous
	return min(control.ParseLevel(want.AnonymousLevel()), control.ParseLevel(unmoved.AnonymousLevel()))
}

// errRootControl is why there is no control port for root without -u.
var errRootControl = errors.New("Won't open control port running as root; use -u to run as different user") //nolint:staticcheck // the original's words

// listenForControl opens the control port that l asks for, or moves it there.
func (d *daemon) listenForControl(ctx context.Context, v *state.View, l *config.Local) error {
	if l.Control != "" && os.Geteuid() == 0 && l.User == "" {
		return errRootControl
	}
	return d.control.Listen(ctx, localAddress(l, l.Control), controlACLRestricts(v) || l.StoredConfig) // whose list may not be known yet
}

// listenForMetrics is the same for the metrics port.
func (d *daemon) listenForMetrics(ctx context.Context, l *config.Local) error {
	return d.metrics.Listen(ctx, localAddress(l, l.Metrics))
}

// webSettings returns the settings of the web port.
func webSettings(l *config.Local) web.Settings {
	names := self.HostNames()
	if host, _, err := net.SplitHostPort(l.Web); err == nil {
		names = append(names, host)
	}
	return web.Settings{Listen: localAddress(l, l.Web), Names: names, Certificate: l.WebCert, Private: l.WebAnonymous == "none"}
}

// errJailedSocket is why a reload can not move the control port to a Unix socket in a chroot.
var errJailedSocket = errors.New("control port: a socket outside its jail is out of reach of this process")

// movePorts moves the control, metrics and web ports to where a reloaded file says. It returns the
// change to the local settings, and notes on what failed.
func (d *daemon) movePorts(ctx context.Context, file *config.Local) (change func(*config.Local), notes []string) {
	v, now := d.state.View(), d.local.Load()
	to := *now
	if err := d.setAccess(file, now); err != nil {
		d.log.Warn("the tokens of before stay", "err", err)
		notes = append(notes, err.Error()+"; the previous tokens stay in use")
	} else {
		to.Tokens = file.Tokens
	}
	if now.Control != file.Control {
		err := errJailedSocket
		if now.Chroot == "" || !strings.HasPrefix(file.Control, "/") {
			err = d.listenForControl(ctx, v, file)
		}
		if err != nil {
			notes = append(notes, err.Error()) // the error names the keyword
		} else {
			to.Control = file.Control
		}
	}
	if now.Metrics != file.Metrics {
		if err := d.listenForMetrics(ctx, file); err != nil {
			notes = append(notes, err.Error())
		} else {
			to.Metrics = file.Metrics
		}
	}
	// Even if the settings are unchanged: the certificate may have been renewed.
	if err := d.web.Configure(ctx, webSettings(file)); err != nil {
		notes = append(notes, err.Error()+"; the status page keeps its previous settings")
	} else {
		to.Web = file.Web
		to.WebCert = file.WebCert
	}
	d.control.SetAccess(control.Access{Tokens: d.control.Tokens(), Anonymous: anonymousLevel(file, &to)})
	return func(l *config.Local) {
		l.Control = to.Control
		l.Metrics = to.Metrics
		l.Web = to.Web
		l.WebCert = to.WebCert
		l.Tokens = to.Tokens
		l.Anonymous = file.Anonymous
		l.WebAnonymous = file.WebAnonymous
	}, notes
}

// localAddress returns the address on which this node opens a control, metrics or web port. All
// nodes of a cluster share one file, so any peer's address in text stands for this node's own.
func localAddress(l *config.Local, text string) string {
	i := strings.LastIndexByte(text, ':')
	if !l.Clustered() || i < 0 {
		return text
	}
	host, err := netip.ParseAddr(strings.Trim(text[:i], "[]"))
	if err != nil || !slices.ContainsFunc(l.Peers, func(p config.Peer) bool { return p.Addr.Addr() == host }) {
		return text
	}
	self, err := self.Of(l)
	if err != nil {
		return text
	}
	return self.Addr.Addr().String() + text[i:]
}
