# Rolls out `site_files`: one site first, and no further site after a failure.
# Each site confirms or reverts by itself, even if the SSH connection breaks.
- name: Change the configuration
  hosts: sites
  serial: [1, "{{ batch_size | default(1) }}"]
  tasks:
    - ansible.builtin.import_tasks: tasks/stop-after-failure.yml

    - name: Try the configuration, and keep it if it works
      gatewayd_trial:
        id: "{{ inventory_hostname }}"
        files: "{{ site_files }}"
        settle: "{{ trial_settle }}"
        timeout: "{{ trial_timeout }}"
