# Ansible's any_errors_fatal does not do this job: it goes on to the next batch after an unreachable site, and it
# abandons the other sites of a batch halfway through their update.
- name: Stop if an earlier site has failed or was unreachable
  ansible.builtin.fail:
    msg: "Not touched, because the roll-out failed at {{ failed_sites | join(', ') }}."
  vars:
    failed_sites: "{{ ansible_play_hosts_all | difference(ansible_play_hosts) }}"
  when: failed_sites != []
  run_once: true
