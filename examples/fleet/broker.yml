# Creates the queue `sites`, the centre's user, and a user for each site that lacks the one which site.toml names.
# An existing user keeps its password, because a site may depend on it.
- name: Prepare RabbitMQ
  hosts: broker[0]
  vars:
    wanted_users: "{{ ['centre'] + groups.sites | product([user_suffix]) | map('join') }}"
    new_users: "{{ wanted_users | difference(users.stdout | from_json | map(attribute='user')) }}"
  tasks:
    # With a dot in its name, one site would be inside the topic permission of another.
    - name: Check the names of the sites
      ansible.builtin.assert:
        that: bad_names == []
        fail_msg: "Rename {{ bad_names | join(', ') }}: use only letters, digits, - and _, and neither centre nor alarms."
        quiet: true
      vars:
        bad_names: "{{ groups.sites | reject('match', '(?!(centre|alarms)$)[A-Za-z0-9_-]+$') }}"

    - name: List the users
      ansible.builtin.command: rabbitmqctl list_users --formatter json
      register: users
      changed_when: false
      check_mode: false

    # The passwords go through a private file in memory, and stay out of the list of processes.
    - name: Create the queue and the missing users
      ansible.builtin.shell:
        cmd: |
          set -e
          definitions=$(mktemp /run/fleet-XXXXXX.json)
          trap 'rm "$definitions"' EXIT
          cat >"$definitions"
          chown rabbitmq "$definitions"
          rabbitmqctl import_definitions "$definitions"
        stdin: "{{ lookup('template', 'definitions.yml.j2') | from_yaml | to_json }}"
      when: new_users != []
      no_log: true
