# promtool test rules alerts.test.yml: a queue is full, drops messages, drains, and the loss is acknowledged.
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      - { series: gatewayd_queue_fill_ratio_max, values: 1x9 1x9 0x9 0x9 }
      - { series: gatewayd_queues_dropping, values: 0x9 1x9 0x9 0x9 }
      - { series: gatewayd_losses_unacknowledged_messages, values: 0x9 1+1x9 10x9 0x9 }
    promql_expr_test:
      - eval_time: 8m
        expr: sum by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="GatewayQueueFilling"}', value: 1 }
      - eval_time: 15m
        expr: sum by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="GatewayQueueFilling"}', value: 1 }
          - { labels: '{alertname="GatewayDroppingMessages"}', value: 1 }
          - { labels: '{alertname="GatewayLossUnacknowledged"}', value: 1 }
      - eval_time: 25m
        expr: sum by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="GatewayLossUnacknowledged"}', value: 1 }
      - eval_time: 35m
        expr: sum by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: []
