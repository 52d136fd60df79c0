# Prometheus alerting rules. They expect a scrape job named "sheaf"; see docs/operations.md.
# The dashboard needs the series that these rules record.
groups:
  - name: sheaf
    rules:
      # A fleet is a set of hubs that serve the same sites. Unless a target has the label "fleet", a gateway that
      # listens belongs to the fleet "hubs", and a gateway that only dials is a fleet of its own.
      - record: sheaf:gateway
        expr: |
          group by (job, instance, fleet) (
            label_join(sheaf_draining{fleet=""} unless on (job, instance) sheaf_half_open_calls, "fleet", "", "instance")
            or on (job, instance) label_replace(sheaf_peer_up, "fleet", "hubs", "fleet", "")
          )

      - record: sheaf:single_gateway
        expr: sheaf:gateway and on (job, fleet) count by (job, fleet) (sheaf:gateway) == 1

      - record: sheaf:peer_up
        expr: |
          max by (job, fleet, peer) (
            (sheaf_peer_up unless ignoring (state) sheaf_link_state{state="standby"})
            * on (job, instance) group_left (fleet) sheaf:gateway
          )

      # Service discovery forgets a pod that is gone, so the second line notices that none is left.
      - alert: SheafGatewayDown
        expr: |
          up{job="sheaf"} == 0
          or group by (job) (last_over_time(up{job="sheaf"}[1d])) unless on (job) up
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The gateway does not answer Prometheus. See its log."

      # The alert of a single gateway has all labels of its target. Several hubs raise one alert, if none has the site.
      - alert: SheafPeerDown
        expr: |
          (sheaf_peer_up == 0 unless ignoring (state) sheaf_link_state{state="standby"}) and on (job, instance) sheaf:single_gateway
          or sheaf:peer_up == 0 unless on (job, fleet) sheaf:single_gateway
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

      # A site with bills on several hubs is judged by their sum.
      - alert: SheafPeerOverBudget
        expr: |
          sheaf:site_bill_forecast_bytes > sheaf:site_bill_budget_bytes and count by (job, fleet, peer) (sheaf:hub_bill_bytes:kept) > 1
          or on (job, peer) sheaf_bill_over_budget == 1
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

  # These rules add up the bills of a fleet's hubs, including the hubs that have gone during the month.
  #   - A replaced pod's last minute or so is not counted. Its whole bill is lost if Prometheus or all hubs are down for
  #     more than a day.
  #   - A hub that keeps its state files must keep its instance label, or its bills count twice in that month.
  #   - With summary metrics, a site's sum covers only the hubs on which it is among the 500 highest forecasts.
  #   - A site's forecast is its bill plus the most that any one hub still expects. That is too low for a site that
  #     keeps moving between the same hubs.
  - name: sheaf-bills
    interval: 1m
    rules:
      - record: sheaf:bill_end_timestamp_seconds
        expr: sheaf_bill_end_timestamp_seconds * on (job, instance) group_left (fleet) sheaf:gateway

      # These are the bills of the running hubs, with either metrics_detail. The series without a peer is a hub's total.
      - record: sheaf:hub_bill_bytes
        expr: |
          max by (job, instance, fleet, month, since, peer) (
            (sheaf_site_bill_bytes or sheaf_bill_bytes{peer!=""} or sum by (job, instance) (sheaf_bill_bytes))
            * on (job, instance) group_left (fleet, month, since) (sgn(sheaf:bill_end_timestamp_seconds) or on (job, instance) sheaf:gateway)
          )

      # This rule repeats its own last result until a hub begins the next month. It therefore needs no long
      # retention, and survives an outage of up to a day.
      - record: sheaf:hub_bill_bytes:kept
        expr: |
          sheaf:hub_bill_bytes
          or last_over_time(sheaf:hub_bill_bytes:kept[1d]) and on (job, fleet, month) topk by (job, fleet) (1, sheaf:bill_end_timestamp_seconds)

      - record: sheaf:site_bill_bytes
        expr: sum by (job, fleet, peer) (sheaf:hub_bill_bytes:kept{peer!=""})

      # Each hub that a site has used expects the rest of the site's month, so only the highest expectation counts.
      - record: sheaf:site_bill_forecast_bytes
        expr: |
          sheaf:site_bill_bytes + max by (job, fleet, peer) (
            (sheaf_site_bill_forecast_bytes - sheaf_site_bill_bytes or sheaf_bill_forecast_bytes - sheaf_bill_bytes)
            * on (job, instance) group_left (fleet) sheaf:gateway
          )
          or sheaf:site_bill_bytes

      - record: sheaf:site_bill_budget_bytes
        expr: |
          max by (job, fleet, peer) (
            (sheaf_site_bill_budget_bytes or sheaf_bill_budget_bytes) * on (job, instance) group_left (fleet) sheaf:gateway
          )

      # The running hubs' price of a byte also applies to the bytes of the hubs that have gone.
      - record: sheaf:site_bill_cost
        expr: |
          sum by (job, fleet, peer, currency) (
            (sheaf_site_bill_cost or sheaf_bill_cost) * on (job, instance) group_left (fleet) sheaf:gateway
          )
          * ignoring (currency) group_left () (sheaf:site_bill_bytes / (sum by (job, fleet, peer) (sheaf:hub_bill_bytes) > 0))

      - record: sheaf:fleet_bill_bytes
        expr: sum by (job, fleet) (sheaf:hub_bill_bytes:kept{peer=""})

      - record: sheaf:fleet_bill_cost
        expr: |
          sum by (job, fleet, currency) (sheaf_bill_cost * on (job, instance) group_left (fleet) sheaf:gateway)
          * ignoring (currency) group_left () (sheaf:fleet_bill_bytes / (sum by (job, fleet) (sheaf:hub_bill_bytes{peer=""}) > 0))

      - record: sheaf:fleet_link_bytes:rate5m
        expr: sum by (job, fleet) (rate(sheaf_bytes_total{layer="wire"}[5m]) * on (job, instance) group_left (fleet) sheaf:gateway)

      # A single gateway has its own forecast. For several hubs, the fleet's traffic of the last week is continued.
      - record: sheaf:fleet_bill_forecast_bytes
        expr: |
          sheaf:fleet_bill_bytes + (
            sum by (job, fleet) ((sheaf_bill_forecast_bytes - sheaf_bill_bytes) * on (job, instance) group_left (fleet) sheaf:single_gateway)
            or avg_over_time(sheaf:fleet_link_bytes:rate5m[7d]) * (max by (job, fleet) (sheaf:bill_end_timestamp_seconds) - time())
          )
