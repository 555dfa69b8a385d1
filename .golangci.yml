# Every linter is named; nothing runs because it is a default.
version: "2"
linters:
  default: none
  enable: [bodyclose, copyloopvar, depguard, errcheck, errorlint, govet, ineffassign, misspell, nolintlint, revive, staticcheck, unconvert, unused, usestdlibvars]
  exclusions:
    rules:
      # A test that needs the result looks at it; the rest is scenery.
      - {path: '_test\.go|^test/|^bench/', linters: [errcheck]}
  settings:
    staticcheck:
      # Naming the embedded field says which promise is meant.
      checks: [all, -QF1008]
    nolintlint:
      require-explanation: true
      require-specific: true
    errcheck:
      # Sockets that we gave up, and output that nobody can do anything about.
      exclude-functions: ["(net.Conn).Close", "(net.Listener).Close", "(*net.TCPConn).Close", "(*net.conn).Close", "(*os.File).Close", "(*os.Root).Close", "(*pen/cluster/internal/election.trackedConn).Close", "(*pen/cluster/internal/election.closeNotifyConn).Close", "fmt.Fprint", "fmt.Fprintf", "fmt.Fprintln", "(*bufio.Writer).WriteString", "(*bufio.Writer).WriteByte", "(net.Conn).SetDeadline", "(net.Conn).SetReadDeadline", "(net.Conn).SetWriteDeadline", "golang.org/x/sys/unix.Close", "syscall.Close", "(io.Closer).Close", "os.Remove", "io.WriteString", "io.CopyN"]
    revive:
      rules: [{name: exported}, {name: package-comments}, {name: var-naming}, {name: receiver-naming}, {name: error-strings}, {name: error-naming}, {name: context-as-argument}, {name: unreachable-code}]
    depguard:
      # Imports point one way (DESIGN.md, "The house").
      rules:
        state:
          files: ["**/state/*.go", "!$test"]
          allow: [$gostd]
        proxy:
          files: ["**/proxy/**", "!$test"]
          list-mode: lax
          allow: [pen/internal/health, pen/internal/textfmt, pen/internal/unixsocket, pen/internal/wait]
          deny: [{pkg: pen/cluster, desc: the daemon introduces them}, {pkg: pen/vip, desc: the daemon introduces them}, {pkg: pen/internal/direct, desc: the daemon introduces them}, {pkg: pen/internal, desc: imports point down}]
        cluster:
          files: ["**/cluster/*.go", "**/cluster/internal/**/*.go", "!$test"]
          deny: [{pkg: pen/proxy, desc: the daemon introduces them}, {pkg: pen/vip, desc: the daemon introduces them}, {pkg: pen/internal/daemon, desc: imports point down}, {pkg: pen/internal/config, desc: imports point down}, {pkg: pen/internal/control, desc: imports point down}]
        vip:
          files: ["**/vip/*.go", "!$test"]
          list-mode: lax
          allow: [pen/internal/neigh, pen/internal/ticks, pen/internal/wait]
          deny: [{pkg: pen/proxy, desc: the daemon introduces them}, {pkg: pen/cluster, desc: the daemon introduces them}, {pkg: pen/internal, desc: imports point down}]
        direct:
          files: ["**/internal/direct/*.go", "!$test"]
          list-mode: lax
          allow: [pen/internal/neigh, pen/internal/wait]
          deny: [{pkg: pen/proxy, desc: the daemon introduces them}, {pkg: pen/cluster, desc: the daemon introduces them}, {pkg: pen/vip, desc: the daemon introduces them}, {pkg: pen/internal, desc: imports point down}]
        health:
          files: ["**/internal/health/*.go", "**/internal/program/*.go", "!$test"]
          list-mode: lax
          allow: [pen/internal/program, pen/internal/wait]
          deny: [{pkg: pen, desc: usable without the rest of the program}]
        language:
          files: ["**/internal/config/*.go", "**/internal/control/*.go", "!$test"]
          deny: [{pkg: pen/cluster, desc: imports point down}, {pkg: pen/proxy, desc: imports point down}, {pkg: pen/vip, desc: imports point down}, {pkg: pen/internal/direct, desc: imports point down}, {pkg: pen/internal/daemon, desc: imports point down}]
        agreement:
          files: ["!**/cluster/*.go", "!**/cluster/internal/**/*.go"]
          deny: [{pkg: github.com/hashicorp, desc: raft and gossip live in cluster only}]
        kernel:
          files: ["!**/vip/*.go"]
          deny: [{pkg: github.com/vishvananda/netlink, desc: netlink lives in vip only}, {pkg: github.com/mdlayher/packet, desc: raw sockets live in vip only}]
        firewall:
          files: ["!**/vip/*.go", "!**/internal/doctor/firewall_verdict_linux.go"]
          deny: [{pkg: github.com/google/nftables, desc: vip writes rules and doctor reads them}]
formatters:
  enable: [gofumpt]
  settings:
    gofumpt: {module-path: pen}
