pen_cluster: pen
# All nodes of the cluster, also those that --limit leaves out.
pen_nodes: "{{ groups['pen'] }}"
# The addresses by which the nodes reach each other.
pen_peers: "{{ pen_nodes | map('extract', hostvars, 'ansible_host') | list }}"
pen_vip: ""
# true: the services are in site.conf, which the role applies. false: they are in each pen.conf.
pen_stored_config: false
# true: make a change that pen would refuse, such as one that closes a port or undoes a penctl edit.
# Give it for a single run, with -e pen_anyway=true.
pen_anyway: false
# The port of the service default; "" if pen_settings has only named services.
pen_listen: 80
# Each is NAME HOST:PORT [KEY VALUE ...]. One written as "address HOST port PORT" gets a number.
pen_servers: []
# More lines about the services, as they are in pen.conf(5).
pen_settings: []
# More lines about the node, such as "web 8080". Without pen_stored_config, either list takes them.
pen_node_settings: []
# Files that those lines name, such as www.pem beside the playbook. They are copied to /etc/pen.
pen_files: []
# A package to install, as pen_1.1_amd64.deb beside the playbook; empty: it is installed.
pen_package: ""
# Whose key counts: the first node that has one.
pen_key_node: "{{ (pen_key_nodes + ansible_play_hosts) | first }}"
pen_key_nodes: "{{ pen_key_files.results | selectattr('stat', 'defined') | selectattr('stat.exists') | map(attribute='item') | list }}"
