# One node after the other: the address moves, and clients are served. systemctl returns before the
# node is back in the cluster. If it does not get there, the others may need the new key first.
- name: Restart
  ansible.builtin.shell: |
    systemctl restart pen || exit
    for second in $(seq 30); do
      sleep 1
      if penctl /run/pen/ctl cluster json | grep -q '"quorum": true'; then break; fi
    done
  throttle: 1
  when: not pen_started.changed

- name: Reload
  ansible.builtin.command: penctl /run/pen/ctl reload {{ 'anyway' if pen_anyway | bool else '' }}
  throttle: 1
  when: not pen_started.changed
  changed_when: true
  # A node that has just restarted refuses until it has caught up.
  register: pen_reloaded
  until: pen_reloaded.rc == 0 or 'if you mean it' in pen_reloaded.stdout
  retries: 10
  delay: 1
