# Alerts for Prometheus: rule_files: [/etc/prometheus/pen-alerts.yml]
# The job that scrapes the nodes is called pen. See docs/monitoring.md.
groups:
  # pen_problem is the list of problems that the web page, penctl top and penctl doctor show. A kind
  # of problem without a rule of its own fires PenOutage or PenProblem.
  - name: pen
    rules:
      # The label server is a number that pen has assigned; these two rules add the server's name.
      # topk picks one while the nodes disagree, as during a change.
      - record: pen:server_name
        expr: topk by (job, service, server) (1, max by (job, service, server, name) (pen_server_info))
      - record: pen:named_problem
        expr: pen_problem * on (job, service, server) group_left (name) pen:server_name or ignoring (name) pen_problem
      - alert: PenOutage
        expr: max by (job, cluster, kind, member, service, server, name) (pen:named_problem{level="critical", kind!~"no_holder|no_quorum|node_down|file|not_replicated|forced_changes|disk|no_server|checks_ignored|emergency_only|service_full|server_down|server_errors|clients_refused"})
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "clients are not served: {{ $labels.kind }}{{ with $labels.member }} on {{ . }}{{ end }}{{ with $labels.service }} in service {{ . }}{{ end }}{{ with or $labels.name $labels.server }}, server {{ . }}{{ end }}"
          description: "penctl doctor shows the details and the fix."
      - alert: PenProblem
        expr: max by (job, cluster, kind, member, service, server, name) (pen:named_problem{level="warning", kind!~"no_holder|no_quorum|node_down|file|not_replicated|forced_changes|disk|certificates|no_server|checks_ignored|emergency_only|service_full|server_down|server_errors|clients_refused"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "pen reports a problem: {{ $labels.kind }}{{ with $labels.member }} on {{ . }}{{ end }}{{ with $labels.service }} in service {{ . }}{{ end }}{{ with or $labels.name $labels.server }}, server {{ . }}{{ end }}"
          description: "penctl doctor shows the details and the fix."
      # A node that is cut off sees no holder, so all nodes must agree.
      - alert: PenNoHolder
        expr: count by (job, cluster) (pen_problem{kind="no_holder"}) == count by (job, cluster) (pen_cluster_addresses)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "no node holds the addresses of {{ $labels.cluster }}: clients are not served"
          description: "penctl cluster shows why each node is not eligible, and penctl doctor the fix."
      - alert: PenNoQuorum
        expr: max by (job, cluster, instance) (pen_problem{kind="no_quorum"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no quorum in {{ $labels.cluster }}"
          description: "No new holder can be elected, and settings cannot be changed. Bring the other nodes back."
      - alert: PenNodeAway
        expr: max by (job, cluster, member) (pen_problem{kind="node_down"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "node {{ $labels.member }} of {{ $labels.cluster }} does not respond"
          description: "The cluster survives one failure less. If the node is gone for good: penctl cluster remove {{ $labels.member }}"
      - alert: PenServerAway
        expr: max by (job, service, server, name) (pen:named_problem{kind="server_down"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "server {{ or $labels.name $labels.server }} of service {{ $labels.service }} is down"
          description: "penctl servers shows why."
      - alert: PenServerErrors
        expr: max by (job, service, server, name) (pen:named_problem{kind="server_errors"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "server {{ or $labels.name $labels.server }} of service {{ $labels.service }} answers mostly with 5xx"
          description: "It still gets clients. Check its log; to take it out: penctl service {{ $labels.service }} server {{ or $labels.name $labels.server }} state leave"
      - alert: PenNoServer
        expr: max by (job, service) (pen_problem{kind=~"no_server|checks_ignored|emergency_only"})
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "service {{ $labels.service }} has no healthy server"
          description: "penctl servers shows the state of each server."
      - alert: PenServiceFull
        expr: max by (job, service) (pen_problem{kind="service_full"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "service {{ $labels.service }} is full: new clients wait"
          description: "penctl connections shows who has the connection slots; conn_max sets their number."
      - alert: PenNotReplicated
        expr: max by (job, cluster) (pen_problem{kind="not_replicated"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the latest clients of {{ $labels.cluster }} are not replicated"
          description: "If the holder fails now, these clients may get another server. Check the network and the disks."
      - alert: PenChangeWaits
        expr: max by (job, cluster, member) (pen_problem{kind="forced_changes"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "a change on {{ $labels.member }} waits for a quorum"
          description: "Bring the other node back: it does not know the change yet."
      - alert: PenFileDiffers
        expr: max by (job, cluster, member) (pen_problem{kind="file"}) and on (job, cluster) min by (job, cluster) (pen_cluster_has_quorum) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the configuration file of {{ $labels.member }} differs from that of another node"
          description: "The next reload changes the settings of all. penctl cluster diff {{ $labels.member }} shows what differs."
      - alert: PenDiskNearlyFull
        expr: pen_problem{kind="disk", member=""} or max by (job, cluster, member) (pen_problem{kind="disk", member!=""})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the disk of data_dir is nearly full on {{ or $labels.member $labels.instance }}"
          description: "On a full disk the node can neither save changes nor vote."
      # The problem is about the files; the timestamp is that of the certificate in use.
      # A short-lived certificate is usually renewed when a third of its lifetime is left.
      - alert: PenCertificateEnds
        expr: >-
          max by (job, member) (pen_problem{kind="certificates"})
          or min by (job, service) (pen_service_certificate_end_timestamp_seconds - time() < 14 * 86400
          unless pen_service_certificate_end_timestamp_seconds - time() > pen_service_certificate_lifetime_seconds / 4)
        labels: {severity: warning}
        annotations:
          summary: "a certificate expires soon{{ with $labels.member }} on {{ . }}{{ end }}{{ with $labels.service }} in service {{ . }}{{ end }}"
          description: "Renew it; penctl doctor names the file and the command. For acme, see penctl certificates."

  # What no single node can see: nodes that are down or cut off, and what lasts too long.
  - name: pen-fleet
    rules:
      - alert: PenDown
        expr: up{job="pen"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "pen does not respond on {{ $labels.instance }}"
          description: "On that machine: systemctl status pen; journalctl -u pen"
      - alert: PenAllDown
        expr: max by (job) (up{job="pen"}) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "no pen node responds: clients are probably not served"
          description: "On each machine: systemctl status pen; journalctl -u pen"
      - alert: PenTwoHolders
        expr: sum by (job, cluster) (pen_cluster_holder) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "several nodes of {{ $labels.cluster }} hold its addresses"
          description: "They cannot reach each other. penctl doctor on each shows which path is blocked."
      # Refusals that the settings intend, such as a prompt for a password, do not count.
      - alert: PenClientsRefused
        expr: sum by (job, service, reason) (rate(pen_service_refused_total{reason!~"banned|tls_revoked|path|auth|misdirected"}[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "service {{ $labels.service }} refuses clients: {{ $labels.reason }}"
          description: "penctl events names the last of them; docs/reference/diagnosis.md#refusals explains each reason."
      # The 503s of maintenance are subtracted. The first threshold keeps single errors of an idle
      # service quiet.
      - alert: PenRequestsFail
        expr: >-
          (sum by (job, service) (rate(pen_http_responses_total{class=~"5xx|failed"}[5m])
          or -rate(pen_service_maintenance_responses_total[5m])) > 0.05)
          / sum by (job, service) (rate(pen_http_responses_total[5m])) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests of service {{ $labels.service }} get a 5xx response, or none"
          description: "penctl top shows the errors of each server, and http_log the requests."
      - alert: PenVersionsDiffer
        expr: count by (job) (count by (job, version) (pen_build_info)) > 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "the nodes run different versions of pen"
          description: "New settings are refused until all nodes are upgraded; penctl cluster shows the versions."
      - alert: PenDrainForgotten
        expr: >-
          max by (job, cluster, member) (pen_cluster_member_drained) == 1
          or max by (job, service, server) (pen_server_state{state=~"drain|leave|maint"} == 1) * on (job, service, server) group_left (name) pen:server_name
          or ignoring (name) max by (job, service, server) (pen_server_state{state=~"drain|leave|maint"} == 1)
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "{{ if $labels.member }}node {{ $labels.member }}{{ else }}server {{ or $labels.name $labels.server }} of service {{ $labels.service }}{{ end }} has been out of service for a day"
          description: "{{ if $labels.member }}penctl cluster undrain {{ $labels.member }}{{ else }}penctl service {{ $labels.service }} server {{ or $labels.name $labels.server }} state ready{{ end }}"
