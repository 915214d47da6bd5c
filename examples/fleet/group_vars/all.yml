# Change these here, or for one run with -e, as in: ansible-playbook change.yml -e trial_settle=2m
# `batch_size`, the number of sites that change at a time after the first, can only be set with -e.

# A change is confirmed when everything has worked for trial_settle, and reverts if that has not happened within trial_timeout.
trial_settle: 10s
trial_timeout: 5m

# A site that runs no command within probe_timeout_s counts as absent. Each SSH connection may take as long to open.
# A value in this file would override that of the inventory.
ansible_ssh_timeout: "{{ probe_timeout_s | default(60) }}"

# What change.yml installs at each site, by path below /etc.
site_files:
  gateway.d/50-fleet.toml: "{{ lookup('file', 'site.toml', rstrip=false) }}"
  gateway/rabbit.pem: "{{ lookup('file', 'rabbit.pem', rstrip=false) }}"
  gateway/central.password: "{{ lookup('file', 'passwords/' ~ inventory_hostname ~ user_suffix) }}"

# The ".1" of `user = "{id}.1"` in site.toml.
user_suffix: >-
  {{ lookup('file', 'site.toml') | regex_findall('(?m)^user *= *"[{]id[}]([.][0-9]+)"') | first }}

# What change.yml has saved for catch-up.yml. The file has the site's password.
saved_file: "{{ playbook_dir }}/rolled-out/{{ inventory_hostname }}.json"
saved_settings: "{{ lookup('file', saved_file) | from_json if saved_file is exists else {} }}"

# Where update.yml finds bundles and packages.
updates: "{{ playbook_dir }}/updates"
# Where a site with the package keeps its backups from before an update. With "", it takes none.
update_backups: /var/backups/gatewayd
# After an update these uplinks must work, and so must all that worked before it.
required_uplinks: [central]
update_wait_s: 120
# The listeners, polls and drivers that an update is meant to end, such as ["driver heat"], or ["all"].
accepted_changes: []

# A board's writable partition, and the devices of its two slots.
board_data: /data
board_slots: /dev/gateway
