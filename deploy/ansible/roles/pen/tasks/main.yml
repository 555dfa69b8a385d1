- name: Copy the package
  ansible.builtin.copy:
    src: "{{ pen_package }}"
    dest: "/var/tmp/{{ pen_package | basename }}"
    mode: "0644"
  when: pen_package != ""

- name: Install the package
  ansible.builtin.apt:
    deb: "/var/tmp/{{ pen_package | basename }}"
  when: pen_package != ""

- name: Make the directory
  ansible.builtin.file:
    path: /etc/pen
    state: directory
    mode: "0755"

- name: Look who has the key
  ansible.builtin.stat:
    path: /etc/pen/cluster.key
    get_checksum: false
  register: pen_key_files
  loop: "{{ pen_nodes }}"
  delegate_to: "{{ item }}"
  ignore_unreachable: true

- name: Make no second key
  ansible.builtin.fail:
    msg: No node that answers has a key, and one that does not answer may have it.
  when: pen_key_nodes | length == 0 and pen_key_files.results | selectattr('stat', 'undefined') | list | length > 0
  run_once: true

# A node that is new gets the key of the others. If there is none the first one makes it, with the
# owner and mode that the service needs.
- name: Make the key
  ansible.builtin.shell:
    cmd: pen --genkey > /etc/pen/cluster.key
    creates: /etc/pen/cluster.key
  delegate_to: "{{ pen_key_node }}"
  run_once: true

- name: Read the key
  ansible.builtin.slurp:
    src: /etc/pen/cluster.key
  register: pen_key
  delegate_to: "{{ pen_key_node }}"
  run_once: true
  no_log: true

- name: Bring the key to all nodes
  ansible.builtin.copy:
    content: "{{ pen_key.content | b64decode }}"
    dest: /etc/pen/cluster.key
    owner: root
    group: pen
    mode: "0640"
  no_log: true
  notify: Restart

- name: Copy certificates and other files
  ansible.builtin.copy:
    src: "{{ item }}"
    dest: /etc/pen/
    owner: root
    group: pen
    mode: "0640"
  loop: "{{ pen_files }}"
  diff: false
  notify: Reload

- name: Write the services
  ansible.builtin.template:
    src: site.conf.j2
    dest: /etc/pen/site.conf
    mode: "0644"
  when: pen_stored_config | bool

# Such lines would otherwise leave pen.conf before apply refuses them.
- name: Check that lines of the node are in pen_node_settings
  ansible.builtin.command: pen --check --offline -F /etc/pen/site.conf
  register: pen_checked
  changed_when: false
  failed_when: "'is a setting of the node' in pen_checked.stdout + pen_checked.stderr"
  when: pen_stored_config | bool

# A file with a mistake replaces none. It is checked in /etc/pen, where its relative paths start.
- name: Write the file
  ansible.builtin.template:
    src: pen.conf.j2
    dest: /etc/pen/pen.conf
    mode: "0644"
    validate: >-
      sh -c 'trap "rm -f $1" EXIT; install -m 644 "$0" "$1" && pen --check -F "$1"' %s /etc/pen/.pen.conf.new
  notify: Reload

# The validation above shows its output only if it fails.
- name: Check the file for warnings
  ansible.builtin.command: pen --check -F /etc/pen/pen.conf
  register: pen_file_checked
  changed_when: false
  failed_when: false

- name: Report what the checks have found
  ansible.builtin.debug:
    msg: "{{ pen_findings }}"
  vars:
    pen_findings: >-
      {{ [pen_checked, pen_file_checked] | map(attribute='stdout_lines', default=[]) | flatten
      + [pen_checked, pen_file_checked] | map(attribute='stderr_lines', default=[]) | flatten }}
  when: pen_findings | length > 0

- name: Start
  ansible.builtin.systemd:
    name: pen
    state: started
    enabled: true
  register: pen_started

# After a refused reload the file is in place, so only pen knows that the next run must reload again.
- name: Compare the file with the running settings
  ansible.builtin.command: penctl /run/pen/ctl reload check
  register: pen_compared
  changed_when: pen_compared.stdout is search('^[-+] |if you mean it', multiline=true)
  failed_when: false
  when: not pen_started.changed
  notify: Reload

# A node that runs with another key or other peers has no quorum before that.
- name: Take key and file over
  ansible.builtin.meta: flush_handlers

- name: Wait for a quorum
  ansible.builtin.command: penctl /run/pen/ctl cluster json
  register: pen_state
  until: pen_state.rc == 0 and (pen_state.stdout | from_json).quorum
  retries: 30
  delay: 1
  changed_when: false
  when: not ansible_check_mode

# This is no handler, so that the next run repeats an apply that was refused.
- name: Apply the services
  ansible.builtin.command: penctl /run/pen/ctl apply /etc/pen/site.conf {{ 'anyway' if pen_anyway | bool else '' }}
  register: pen_applied
  changed_when: not pen_applied.stdout.startswith('no difference')
  run_once: true
  when: pen_stored_config | bool and not ansible_check_mode

- name: Report the warnings of apply
  ansible.builtin.debug:
    msg: "{{ pen_warnings }}"
  vars:
    pen_warnings: >-
      {{ pen_applied.stdout_lines | default([]) | select('match', 'warning: ') | list
      + pen_applied.stderr_lines | default([]) }}
  run_once: true
  when: pen_warnings | length > 0

- name: Look for a revision
  ansible.builtin.command: penctl /run/pen/ctl revisions files
  register: pen_revision
  changed_when: false
  failed_when: false
  run_once: true
  when: not pen_stored_config | bool

- name: Report services that have no effect
  ansible.builtin.debug:
    msg: >-
      WARNING: The cluster takes its services from a revision, and ignores those in pen.conf.
      Set pen_stored_config, or run penctl revisions drop.
  run_once: true
  when: pen_revision.rc | default(1) == 0 and pen_revision.stdout != ""
