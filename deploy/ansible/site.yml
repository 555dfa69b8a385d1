# Three nodes that share an address. The package of pen is installed, or `pen_package` names it.
#
#	ansible-playbook -i inventory.yml site.yml
#
# Once the cluster is set up, `--check --diff` shows which files a run would change. If you log in
# as root on machines without sudo, add `-e pen_become=false`.
- hosts: pen
  gather_facts: false
  become: "{{ pen_become | default(true) }}"
  roles: [pen]
