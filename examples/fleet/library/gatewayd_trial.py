"""An Ansible module around `gatewayd trial apply --confirm`. It needs one round trip, however many files there are."""

import json
import tempfile
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule

DOCUMENTATION = """
module: gatewayd_trial
short_description: Try configuration files on a running gatewayd, and install them if they work
description: The task fails, and the old files stay, if the gateway rejects or reverts the new ones.
options:
  id:
    description: The gateway.id that the host must have.
    type: str
    required: true
  files:
    description: The content of each file, by its path below /etc.
    type: dict
    required: true
  settle:
    description: How long everything must work before the files are installed.
    type: str
    default: 10s
  timeout:
    description: When the gateway reverts at the latest.
    type: str
    default: 10m
"""

OPTIONS = {
    "id": {"type": "str", "required": True},
    "files": {"type": "dict", "required": True, "no_log": True},
    "settle": {"type": "str", "default": "10s"},
    "timeout": {"type": "str", "default": "10m"},
}


def check_id(module: AnsibleModule) -> None:
    """A wrong address in the inventory must not install one site's password at another."""
    _, status, _ = module.run_command(["gatewayd", "status", "--json"], check_rc=True)
    found, wanted = json.loads(status)["id"], module.params["id"]
    if found != wanted:
        module.fail_json(msg=f"This gateway is {found}, not {wanted}. Check its address, or run enroll.yml.")


def write_candidate(module: AnsibleModule, folder: Path) -> None:
    for name, content in module.params["files"].items():
        path = (folder / name).resolve()
        if not path.is_relative_to(folder):
            module.fail_json(msg=f"{name} is not relative to /etc. Write a path such as gateway.d/50-fleet.toml.")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch(mode=0o600)
        path.write_text(content, encoding="utf-8")


def main() -> None:
    module = AnsibleModule(OPTIONS, supports_check_mode=True)
    check_id(module)

    # /run is in memory, so a power cut leaves no copy of a password here.
    with tempfile.TemporaryDirectory(prefix="gatewayd-candidate-", dir="/run") as folder:
        write_candidate(module, Path(folder).resolve())
        command = ["gatewayd", "trial", "apply", folder, "--json"]
        if module.check_mode:
            command += ["--check"]
        else:
            command += ["--confirm", "--settle", module.params["settle"], "--timeout", module.params["timeout"]]
        status, output, errors = module.run_command(command)

    # A usage error has no JSON, and neither has a version without trials.
    if not output.strip():
        module.fail_json(msg=errors.strip(), rc=status)
    answer = json.loads(output)
    for warning in answer["warnings"]:
        module.warn(f"{module.params['id']}: {warning}")
    if status != 0:
        module.fail_json(msg=answer["error"], result=answer["result"], rc=status)
    module.exit_json(changed=answer["changed"], result=answer["result"], files=answer["files"])


if __name__ == "__main__":
    main()
