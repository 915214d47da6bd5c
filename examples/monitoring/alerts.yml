# Prometheus alert rules for gateways that are scraped as the job "gatewayd". Add this file to rule_files.
groups:
  - name: gatewayd
    rules:
      - alert: GatewayDown
        expr: up{job="gatewayd"} == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "Check power, network and `systemctl status gatewayd`."
      - alert: GatewayFlashFailing
        expr: gatewayd_healthy == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot write to flash"
          description: "Check the free space and the kernel log. Acknowledgements or readings wait meanwhile."
      - alert: GatewayDroppingMessages
        expr: gatewayd_queues_dropping > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is dropping messages"
          description: "`gatewayd status` names the queue and the remedy."
      - alert: GatewayLossUnacknowledged
        expr: gatewayd_losses_unacknowledged_messages > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has lost {{ $value }} messages"
          description: "See `gatewayd losses ls`, then run `gatewayd losses ack`."
      - alert: GatewayQueueFilling
        expr: gatewayd_queue_fill_ratio_max > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has a {{ $labels.class }} above 80 % of its limit"
          description: "`gatewayd queue ls` lists the fullest first."
      - alert: GatewayPublishersRefused
        expr: increase(gatewayd_messages_refused_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} refuses messages for a full queue"
          description: "Add consumers, or raise the limit of the queue."
      - alert: GatewayFlashBudgetOverspent
        expr: gatewayd_flash_budget_overspent == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} writes more than its daily flash budget"
          description: "Publish less with QoS 1, or raise storage.bytes_per_day_budget."
      - alert: GatewayConnectionsNearLimit
        expr: sum without (state) (gatewayd_connections) / gatewayd_connections_max > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses over 90 % of its connections"
          description: "Raise limits.connections_max."
      - alert: GatewayClockNotTrusted
        expr: gatewayd_clock_trusted == 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} estimates the times of readings"
          description: "Check time synchronisation with timedatectl."
      - alert: GatewayCertificateExpiring
        expr: gatewayd_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has a certificate that expires within 14 days"
          description: "Renew {{ $labels.certificate }}. The gateway loads the new file by itself."
      - alert: GatewayRestarting
        expr: resets(gatewayd_uptime_seconds[1h]) > 2
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} restarts repeatedly"
          description: "Check the power supply and `journalctl -u gatewayd`."
      - alert: GatewayUplinkDown
        expr: max without (state) (gatewayd_uplink_state{state=~"down|blocked"}) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot send over uplink {{ $labels.uplink }}"
          description: "`gatewayd uplink ls` gives the reason and the time until its spool is full."
      - alert: GatewayUplinkParking
        expr: increase(gatewayd_uplink_parked_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "The remote broker of uplink {{ $labels.uplink }} on {{ $labels.instance }} does not take some messages"
          description: "`gatewayd uplink ls` gives the reason, and how to see, resend or remove them."
