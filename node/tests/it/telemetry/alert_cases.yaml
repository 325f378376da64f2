# Input of `promtool test rules`. The time begins at 0, so an expiry is also the remaining time.
rule_files: [../../../../charts/reckon/files/alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - {series: 'reckon_tls_certificate_expiry_timestamp_seconds{store="short-healthy"}', values: 29700+0x15}
      - {series: 'reckon_tls_certificate_lifetime_seconds{store="short-healthy"}', values: 86400+0x15}
      - {series: 'reckon_tls_certificate_expiry_timestamp_seconds{store="short-overdue"}', values: 18000+0x15}
      - {series: 'reckon_tls_certificate_lifetime_seconds{store="short-overdue"}', values: 86400+0x15}
      - {series: 'reckon_tls_certificate_expiry_timestamp_seconds{store="long-healthy"}', values: 1296000+0x15}
      - {series: 'reckon_tls_certificate_lifetime_seconds{store="long-healthy"}', values: 7776000+0x15}
      - {series: 'reckon_tls_certificate_expiry_timestamp_seconds{store="long-overdue"}', values: 1123200+0x15}
      - {series: 'reckon_tls_certificate_lifetime_seconds{store="long-overdue"}', values: 7776000+0x15}
      - {series: 'reckon_tls_certificate_expiry_timestamp_seconds{store="older-node"}', values: 1123200+0x15}
    promql_expr_test:
      - expr: count by (store) (ALERTS{alertname="ReckonCertificateExpires", alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{store="short-overdue"}', value: 1}
          - {labels: '{store="long-overdue"}', value: 1}
          - {labels: '{store="older-node"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'reckon_backup_lag_seconds{store="current"}', values: 60+0x5}
      - {series: 'reckon_backup_interval_seconds{store="current"}', values: 5+0x5}
      - {series: 'reckon_backup_lag_seconds{store="behind"}', values: 61+60x5}
      - {series: 'reckon_backup_interval_seconds{store="behind"}', values: 5+0x5}
      - {series: 'reckon_backup_lag_seconds{store="none"}', values: 0+0x5}
      - {series: 'reckon_backup_interval_seconds{store="none"}', values: 0+0x5}
    promql_expr_test:
      - expr: count by (store) (ALERTS{alertname="ReckonBackupLags", alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{store="behind"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'reckon_standby_lag_seconds{store="current"}', values: 2+0x5}
      - {series: 'reckon_standby_source_silence_seconds{store="current"}', values: 75+0x5}
      - {series: 'reckon_standby_fails{store="current"}', values: 0 1 0 0 0 0}
      - {series: 'reckon_standby_lag_seconds{store="behind"}', values: 61+60x5}
      - {series: 'reckon_standby_source_silence_seconds{store="silent"}', values: 181+60x5}
      - {series: 'reckon_standby_fails{store="without-key"}', values: 1+0x5}
    promql_expr_test:
      - expr: count by (store) (ALERTS{alertname="ReckonStandbyLags", alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{store="behind"}', value: 1}
          - {labels: '{store="silent"}', value: 1}
          - {labels: '{store="without-key"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'reckon_operator_unreconciled_seconds{kind="EventStore"}', values: 0+60x8}
      - {series: 'reckon_operator_unreconciled_seconds{kind="Subscription"}', values: 0 60 120 0 5 0 0 0 0}
    promql_expr_test:
      - expr: count by (kind) (ALERTS{alertname="ReckonOperatorNotReconciling", alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - {labels: '{kind="EventStore"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'reckon_damaged_files{store="repaired"}', values: 0 1 0+0x70}
      - {series: 'reckon_damaged_files{store="damaged"}', values: 1+0x70}
      - {series: 'reckon_last_damage_timestamp_seconds{store="intact"}', values: 0+0x70}
      - {series: 'reckon_last_damage_timestamp_seconds{store="repaired"}', values: 0 60+0x70}
      - {series: 'reckon_scrub_age_seconds{store="intact"}', values: 300000+60x70}
      - {series: 'reckon_scrub_interval_seconds{store="intact"}', values: 604800+0x70}
      - {series: 'reckon_scrub_age_seconds{store="overdue"}', values: 604801+60x70}
      - {series: 'reckon_scrub_interval_seconds{store="overdue"}', values: 604800+0x70}
    promql_expr_test:
      - expr: count by (alertname, store) (ALERTS{alertname=~"ReckonFilesDamaged|ReckonDamageFound|ReckonScrubOverdue", alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - {labels: '{alertname="ReckonFilesDamaged", store="damaged"}', value: 1}
          - {labels: '{alertname="ReckonDamageFound", store="repaired"}', value: 1}
          - {labels: '{alertname="ReckonScrubOverdue", store="overdue"}', value: 1}
