# Prometheus alerting rules. They expect a scrape job named "sheaf"; see docs/monitoring.md.
groups:
  - name: sheaf
    rules:
      - alert: SheafGatewayDown
        expr: up{job="sheaf"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The gateway does not answer Prometheus. See its log."

      - alert: SheafPeerDown
        expr: sheaf_peer_up == 0 unless ignoring (state) sheaf_link_state{state="standby"}
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.peer }} is down. Run sheaf doctor."

      # A verdict lasts five minutes after a client's last attempt, so a single attempt fires neither of these two.
      - alert: SheafPeerFailing
        expr: sheaf_peer_failing == 1
        for: 6m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.peer }} is up, but none of its devices gets in. Run sheaf doctor."

      - alert: SheafPeerProblem
        expr: sheaf_peer_problem{question!="savings"} == 1 unless ignoring (question) sheaf_peer_failing
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} has a problem with {{ $labels.question }}. Run sheaf doctor."

      # The window keeps the alert pending while the devices are reset to try a cheaper way.
      - alert: SheafSavingLost
        expr: max_over_time(sheaf_peer_saving_lost[5m]) == 1
        for: 60m
        labels: {severity: warning}
        annotations:
          summary: "Most devices of {{ $labels.peer }} take a costlier way than they should. Run sheaf doctor."

      - alert: SheafDeviceBroken
        expr: sheaf_device_faults > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The TUN interface is down, or an address or route is missing. See sheaf status."

      - alert: SheafPeerFileIgnored
        expr: sheaf_peer_file_faults > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A file in the peer directory is not in effect. See sheaf status."

      - alert: SheafLaneFlapping
        expr: increase(sheaf_epochs_total{peer!=""}[15m]) > 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A lane to {{ $labels.peer }} keeps restarting. See sheaf status --verbose."

      - alert: SheafMessagesDropped
        expr: rate(sheaf_dropped_packets_total{lane="messages"}[5m]) > 0 and ignoring (lane) sheaf_peer_up == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Packets to {{ $labels.peer }} wait too long and are dropped. Run sheaf ping."

      - alert: SheafPacketsRefused
        expr: rate(sheaf_refused_packets_total[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.peer `A peer` }} sends packets that are refused. Check its allowed, reach and rate settings."

      - alert: SheafMemoryShort
        expr: increase(sheaf_memory_ended_epochs_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A lane to {{ or $labels.peer `a peer` }} was reset because memory ran low. Check the [memory] settings."

      - alert: SheafMemoryFull
        expr: sheaf_memory_full == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The gateway has no memory for further sites or split connections. Raise memory.process, or add a hub."

      - alert: SheafNothingSaved
        expr: >-
          sum without (direction, layer) (rate(sheaf_bytes_total{layer="wire"}[1h]))
          > (sum without (direction, layer) (rate(sheaf_bytes_total{layer="ip"}[1h])) > 1000)
        for: 60m
        labels: {severity: info}
        annotations:
          summary: "The link to {{ or $labels.peer `all peers` }} uses more bytes with sheaf than without. See sheaf status --verbose."

      - alert: SheafPeerOverBudget
        expr: sheaf_bill_over_budget == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} is forecast to exceed its monthly budget. Run sheaf peer list --over-budget."

      - alert: SheafForecastOverBudget
        expr: sheaf_month_forecast_bytes > (sheaf_month_budget_bytes > sheaf_month_bytes)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The gateway's traffic is forecast to exceed its monthly budget."

      - alert: SheafBudgetNearlyUsed
        expr: sheaf_month_bytes / sheaf_month_budget_bytes >= 0.8 < 1
        labels: {severity: warning}
        annotations:
          summary: "80% of this month's budget is used."

      - alert: SheafBudgetUsed
        expr: sheaf_month_bytes / sheaf_month_budget_bytes >= 1
        labels: {severity: critical}
        annotations:
          summary: "This month's budget is used up."

      - alert: SheafMonthNotKept
        expr: sheaf_month_faults > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The monthly counts cannot be saved, or the clock is wrong. See sheaf status."

      - alert: SheafClocksDiffer
        expr: abs(sheaf_peer_clock_offset_seconds) > 60
        for: 15m
        labels: {severity: info}
        annotations:
          summary: "The clock of {{ $labels.peer }} differs by more than a minute."

      - alert: SheafKeyLogUnreadable
        expr: sheaf_tls_key_log_up == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A key log cannot be read, so TLS payloads are not compressed. Run sheaf doctor."

      - alert: SheafCertificateExpires
        expr: (sheaf_tls_server_certificate_expiry_timestamp_seconds or sheaf_peer_identity_expiry_timestamp_seconds) - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "A certificate has less than 14 days left. Renew it."
