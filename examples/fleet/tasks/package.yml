# Updates the Debian package. The guide says how to go back.
- name: Look for the package
  ansible.builtin.set_fact:
    packages: "{{ query('fileglob', updates ~ '/gatewayd_*_' ~ architecture ~ '.deb') }}"

- name: Check that there is one package
  ansible.builtin.fail:
    msg: "{{ updates }} must hold one gatewayd_VERSION_{{ architecture }}.deb, and holds {{ packages | length }}."
  when: packages | length != 1

- name: Read the installed version
  ansible.builtin.command: dpkg-query --show --showformat '${db:Status-Status} ${Version}' gatewayd
  register: installed
  changed_when: false
  check_mode: false

- name: Install the package
  when: installed.stdout != 'installed ' ~ (packages[0] | basename).split('_')[1]
  block:
    - name: Upload the package
      ansible.builtin.copy:
        src: "{{ packages[0] }}"
        dest: /var/cache/gatewayd-update/
        mode: "0644"

    # If the new version refused the configuration, the old one would keep running and the next start would fail.
    # The old version may be unable to read what the new one writes, so it makes a backup first. The two newest stay.
    # A gateway that is stopped may be unable to make one, and must still get the update that mends it.
    - name: Check the configuration with the new version, take a backup, and install it
      vars:
        package: "{{ packages[0] | basename | quote }}"
        old_version: "{{ installed.stdout.split()[-1] | quote }}"
      ansible.builtin.shell: |
        set -e
        cd /var/cache/gatewayd-update
        trap 'rm -r /var/cache/gatewayd-update' EXIT
        dpkg-deb --extract {{ package }} unpacked
        unpacked/usr/bin/gatewayd check-config || unpacked/usr/bin/gatewayd check-config --for-start
        if [ -n {{ update_backups | quote }} ] && dpkg --compare-versions {{ old_version }} lt "$(dpkg-deb --field {{ package }} Version)"; then
            (
                install -d -m 0700 {{ update_backups | quote }}
                cd {{ update_backups | quote }}
                rm -f unfinished
                if gatewayd backup unfinished; then
                    mv unfinished {{ old_version }}.backup
                    sync .
                    ls -t -- *.backup | tail -n +3 | xargs -r rm --
                else
                    {{ 'exit 1' if before.rc == 0 else 'true' }}
                fi
            )
        fi
        dpkg --force-confold --install {{ package }}
