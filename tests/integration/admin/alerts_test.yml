# Tests examples/huffleraft-alerts.yml with "promtool test rules". In each case,
# instance a has the problem and instance b is just short of it.
rule_files: [../../../examples/huffleraft-alerts.yml]
evaluation_interval: 1m
tests:
  - name: a daemon is down for longer than a restart
    interval: 1m
    input_series:
      - series: 'up{job="huffleraft", instance="a"}'
        values: 0x5
      - series: 'up{job="huffleraft", instance="b"}'
        values: 0 0 1x3
      - series: 'up{job="other", instance="b"}'
        values: 0x5
    promql_expr_test:
      - expr: &firing count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: []
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="HuffleraftDown", instance="a"}', value: 1}

  - name: the quorum is lost for longer than an election
    interval: 1m
    input_series:
      - series: 'huffleraft_server_problem{instance="a", problem="no-quorum"}'
        values: 1 stale
      - series: 'huffleraft_server_problem{instance="a", problem="no-leader"}'
        values: _ 1x9
      - series: 'huffleraft_server_problem{instance="b", problem="no-leader"}'
        values: 1 stale
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="HuffleraftNoQuorum", instance="a"}', value: 1}
      - expr: *firing
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="HuffleraftNoQuorum", instance="a"}', value: 1}

  - name: another problem lasts
    interval: 1m
    input_series:
      - series: 'huffleraft_server_problem{instance="a", problem="disk-full"}'
        values: 1x9
      - series: 'huffleraft_server_problem{instance="b", problem="catching-up"}'
        values: 1x3 stale
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples: []
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="HuffleraftUnhealthy", instance="a"}', value: 1}

  - name: only the leader reports an unreachable member
    interval: 1m
    input_series:
      - series: 'huffleraft_network_peer_up{instance="a", to="b"}'
        values: 1x9
      - series: 'huffleraft_network_peer_up{instance="a", to="c"}'
        values: 0x9
      - series: 'huffleraft_network_peer_up{instance="b", to="c"}'
        values: 0x9
      - series: 'huffleraft_server_is_leader{instance="a"}'
        values: 1x9
      - series: 'huffleraft_server_is_leader{instance="b"}'
        values: 0x9
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="HuffleraftMemberUnreachable", instance="a"}', value: 1}

  - name: the leader changes often
    interval: 1m
    input_series:
      - series: 'huffleraft_server_leader_changes_seen_total{instance="a"}'
        values: 1+1x20
      - series: 'huffleraft_server_leader_changes_seen_total{instance="b"}'
        values: 1+1x4 5x16
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="HuffleraftFrequentElections", instance="a"}', value: 1}

  - name: syncs are slow
    interval: 1m
    input_series:
      - series: 'huffleraft_disk_wal_fsync_duration_seconds_bucket{instance="a", le="0.25"}'
        values: 0+90x20
      - series: 'huffleraft_disk_wal_fsync_duration_seconds_bucket{instance="a", le="1"}'
        values: 0+100x20
      - series: 'huffleraft_disk_wal_fsync_duration_seconds_bucket{instance="a", le="+Inf"}'
        values: 0+100x20
      - series: 'huffleraft_disk_wal_fsync_duration_seconds_bucket{instance="b", le="0.25"}'
        values: 0+100x20
      - series: 'huffleraft_disk_wal_fsync_duration_seconds_bucket{instance="b", le="1"}'
        values: 0+100x20
      - series: 'huffleraft_disk_wal_fsync_duration_seconds_bucket{instance="b", le="+Inf"}'
        values: 0+100x20
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="HuffleraftSlowDisk", instance="a"}', value: 1}

  - name: the disk fills up
    interval: 1m
    input_series:
      - series: 'huffleraft_disk_free_bytes{instance="a"}'
        values: 600000000x10
      - series: 'huffleraft_disk_reserve_bytes{instance="a"}'
        values: 67108864x10
      - series: 'huffleraft_disk_free_bytes{instance="b"}'
        values: 610000000x10
      - series: 'huffleraft_disk_reserve_bytes{instance="b"}'
        values: 67108864x10
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="HuffleraftDiskNearlyFull", instance="a"}', value: 1}

  - name: either quota fills up, and 0 is no limit
    interval: 1m
    input_series:
      - series: 'huffleraft_db_total_size_in_use_in_bytes{instance="a"}'
        values: 86x10 0x20
      - series: 'huffleraft_server_quota_bytes{instance="a"}'
        values: 100x30
      - series: 'huffleraft_db_inodes{instance="a"}'
        values: 0x11 86x20
      - series: 'huffleraft_server_quota_inodes{instance="a"}'
        values: 100x30
      - series: 'huffleraft_server_is_leader{instance="a"}'
        values: 1x30
      - series: 'huffleraft_db_total_size_in_use_in_bytes{instance="b"}'
        values: 85x30
      - series: 'huffleraft_server_quota_bytes{instance="b"}'
        values: 100x30
      - series: 'huffleraft_db_inodes{instance="b"}'
        values: 86x30
      - series: 'huffleraft_server_quota_inodes{instance="b"}'
        values: 0x30
      - series: 'huffleraft_server_is_leader{instance="b"}'
        values: 1x30
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="HuffleraftQuotaNearlyReached", instance="a"}', value: 1}
      - expr: *firing
        eval_time: 11m
        exp_samples: []
      - expr: *firing
        eval_time: 22m
        exp_samples:
          - {labels: '{alertname="HuffleraftQuotaNearlyReached", instance="a"}', value: 1}

  - name: a program keeps a lost lock, and another lets go of it
    interval: 1m
    input_series:
      - series: 'huffleraft_locks_lost{instance="a"}'
        values: 0 2 2 2
      - series: 'huffleraft_locks_lost{instance="b"}'
        values: 0 1 0 0
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="HuffleraftLockLost", instance="a"}', value: 1}

  - name: a daemon has crashed
    interval: 1m
    input_series:
      - series: 'huffleraft_server_last_crash_timestamp_seconds{instance="a"}'
        values: 0 60x1441
      - series: 'huffleraft_server_last_crash_timestamp_seconds{instance="b"}'
        values: 0x1442
    promql_expr_test:
      - expr: *firing
        eval_time: 1d
        exp_samples:
          - {labels: '{alertname="HuffleraftCrashed", instance="a"}', value: 1}
      - expr: *firing
        eval_time: 1d1m
        exp_samples: []

  - name: a certificate expires
    interval: 1m
    input_series:
      - series: 'huffleraft_peer_cert_expiry_seconds{instance="a", cert="ca"}'
        values: 1200000x1
      - series: 'huffleraft_peer_cert_expiry_seconds{instance="b", cert="ca"}'
        values: 1210000x1
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="HuffleraftCertificateExpires", instance="a"}', value: 1}

  - name: an upgrade is not finished
    interval: 1m
    input_series:
      - series: 'huffleraft_cluster_version{instance="a"}'
        values: 1x1440
      - series: 'huffleraft_newest_version{instance="a"}'
        values: 2x1440
      - series: 'huffleraft_server_is_leader{instance="a"}'
        values: 1x1440
      - series: 'huffleraft_cluster_version{instance="b"}'
        values: 2x1440
      - series: 'huffleraft_newest_version{instance="b"}'
        values: 2x1440
      - series: 'huffleraft_server_is_leader{instance="b"}'
        values: 1x1440
    promql_expr_test:
      - expr: *firing
        eval_time: 23h
        exp_samples: []
      - expr: *firing
        eval_time: 24h
        exp_samples:
          - {labels: '{alertname="HuffleraftUpgradeUnfinished", instance="a"}', value: 1}
