# Updates a board. The board itself judges the new slot, and goes back to the old one if it must.
- name: Choose the bundle
  ansible.builtin.set_fact:
    bundle: "{{ updates }}/gateway{{ '-x86-64' if architecture == 'x86_64' else '' }}.raucb"
    slot_command: gateway-where | sed -n 's/^slot *//p'

- name: Take the bundle's checksum
  ansible.builtin.stat:
    path: "{{ bundle }}"
    checksum_algorithm: sha256
    follow: true
  delegate_to: localhost
  become: false
  vars:
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
  register: bundle_file

- name: Check that there is a bundle
  ansible.builtin.fail:
    msg: "{{ bundle }} is missing. board/build makes it."
  when: not bundle_file.stat.exists

# A bundle with another overlay or program keeps its version. So the file installed-bundle records which bundle
# made which content of a slot, and a second run need not upload anything.
- name: Find the running slot, and the bundle that it came from
  ansible.builtin.shell: |
    slot=$({{ slot_command }})
    echo "$slot"
    content=$(sha256sum <{{ board_slots }}/"$(echo "$slot" | cut -c1)") || exit
    grep -sF "$content" {{ board_data }}/installed-bundle || true
  register: running
  changed_when: false
  check_mode: false

- name: Stop at an update that is still on trial
  ansible.builtin.fail:
    msg: An update is on trial on this board. Run the playbook again in ten minutes.
  when: "'on trial' in running.stdout_lines[0]"

- name: Install the bundle
  when: bundle_file.stat.checksum not in running.stdout
  vars:
    new_slot: "{{ 'B' if running.stdout.startswith('A') else 'A' }}"
  block:
    - name: Upload the bundle
      ansible.builtin.copy:
        src: "{{ bundle }}"
        dest: "{{ board_data }}/update.raucb"
        mode: "0600"
      vars:
        # /tmp is in memory, and too small.
        ansible_remote_tmp: "{{ board_data }}/.ansible"

    - name: Write it into the other slot
      ansible.builtin.shell: |
        set -e
        trap 'rm {{ board_data }}/update.raucb' EXIT
        rauc install {{ board_data }}/update.raucb
        echo "{{ bundle_file.stat.checksum }} $(sha256sum <{{ board_slots }}/{{ new_slot }})" >>{{ board_data }}/installed-bundle

    # A board refuses the name of an input that it does not have, and an old image lacks the command.
    - name: Accept the intended changes
      ansible.builtin.command: gateway-accept {{ item }}
      loop: "{{ accepted }}"
      failed_when: false

    # An update that breaks the tunnel leaves the board unreachable until it has gone back, after ten minutes or more.
    - name: Reboot, and wait until the board has kept the update or gone back
      ansible.builtin.reboot:
        reboot_command: /usr/bin/env systemctl reboot
        test_command: "{{ slot_command }} | grep -E '^[AB]($|, because|; the update)'"
        reboot_timeout: 1800

    - name: Check that the update has stayed
      ansible.builtin.shell: "{{ slot_command }}"
      register: verdict
      changed_when: false
      failed_when: not ansible_check_mode and verdict.stdout != new_slot
