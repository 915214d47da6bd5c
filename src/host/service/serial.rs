//! Whether the installed service may open a serial port.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::{READ, Service, WRITE};

/// Installs the drop-in that the packages bring.
const INSTALL_DROP_IN: &str = "run: sudo install -D -m 644 -t /etc/systemd/system/gatewayd.service.d \
    /usr/share/gatewayd/serial.conf && sudo systemctl daemon-reload && sudo systemctl restart gatewayd";

impl Service<'_> {
    /// Why the service cannot open a port, with the cure. The port need not exist.
    pub fn serial_refusal(&self, port: &Path) -> Option<String> {
        let unit = self.unit.as_ref()?;
        let device = fs::canonicalize(port).unwrap_or_else(|_| port.to_owned());
        let is_in_dev = |path: &Path| path.starts_with("/dev") && !path.starts_with("/dev/pts");
        if unit.is_on("PrivateDevices") && (is_in_dev(port) || is_in_dev(&device)) {
            return Some(format!("the unit's PrivateDevices= hides it from the service; {INSTALL_DROP_IN}"));
        }
        let account = self.account.as_ref()?;
        let found = fs::metadata(&device).ok()?;
        if account.may(READ | WRITE, &device).ok()? {
            return None;
        }
        let cure = if (found.mode() >> 3) & (READ | WRITE) == READ | WRITE {
            format!(
                "run `systemctl edit gatewayd`, and add SupplementaryGroups={} under [Service]",
                found.gid()
            )
        } else {
            "give it GROUP=\"dialout\" and MODE=\"0660\" in a rule of udev".to_owned()
        };
        Some(format!("the service's user {} may not read and write it; {cure}", account.name))
    }
}
