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

  - name: doctor finds a problem that lasts, even if its level changes
    interval: 1m
    input_series:
      - series: 'huffleraft_doctor_findings{instance="a", topic="deploy", level="warning"}'
        values: 1x9 stale
      - series: 'huffleraft_doctor_findings{instance="a", topic="deploy", level="error"}'
        values: _x10 1x10
      - series: 'huffleraft_doctor_findings{instance="b", topic="deploy", level="warning"}'
        values: 1x19 stale
    promql_expr_test:
      - expr: *firing
        eval_time: 19m
        exp_samples: []
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="HuffleraftDoctorWarns", instance="a"}', value: 1}

  - name: doctor finds two voters, an upgrade, dropped history, and the broken links of a short outage
    interval: 1m
    input_series:
      - series: 'huffleraft_doctor_findings{instance="b", topic="quorum", level="warning"}'
        values: 1x60
      - series: 'huffleraft_doctor_findings{instance="b", topic="upgrade", level="warning"}'
        values: 1x60
      - series: 'huffleraft_doctor_findings{instance="b", topic="program", level="note"}'
        values: 1x60
      - series: 'huffleraft_doctor_findings{instance="b", topic="history", level="warning"}'
        values: 1x60
      - series: 'huffleraft_doctor_findings{instance="b", topic="backup", level="note"}'
        values: 1x60
      - series: 'huffleraft_doctor_findings{instance="b", topic="network", level="warning"}'
        values: 1x15 stale
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[1h])
        eval_time: 1h
        exp_samples: []

  - name: a machine with two nodes has doctor's job, and another machine loses it
    interval: 1m
    input_series:
      - series: 'up{job="huffleraft", instance="10.0.0.1:8742"}'
        values: 1x210
      - series: 'up{job="huffleraft", instance="10.0.0.1:8752"}'
        values: 1x210
      - series: 'up{job="huffleraft", instance="10.0.0.2:8742"}'
        values: 1x210
      - series: 'huffleraft_doctor_findings{instance="a:9100", topic="health", level="ok"}'
        values: _x70 1x140
      - series: 'huffleraft_doctor_findings{instance="b:9100", topic="health", level="ok"}'
        values: _x70 1x70 stale
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[200m])
        eval_time: 200m
        exp_samples: []
      - expr: *firing
        eval_time: 201m
        exp_samples:
          - {labels: '{alertname="HuffleraftDoctorMissing"}', value: 1}

  - name: a daemon is not reloaded within a day
    interval: 1m
    input_series:
      - series: 'huffleraft_doctor_findings{instance="a", topic="program", level="note"}'
        values: 1x1440
      - series: 'huffleraft_doctor_findings{instance="b", topic="program", level="note"}'
        values: 1x1439 stale
    promql_expr_test:
      - expr: *firing
        eval_time: 1439m
        exp_samples: []
      - expr: *firing
        eval_time: 1d
        exp_samples:
          - {labels: '{alertname="HuffleraftOldProgram", instance="a"}', value: 1}

  - name: the file of a mirror or of doctor is half an hour old, and a user's own file does not count
    interval: 1m
    input_series:
      - series: 'node_textfile_mtime_seconds{instance="a", file="/d/huffleraft-mirror-web.prom"}'
        values: 0x31
      - series: 'node_textfile_mtime_seconds{instance="a", file="huffleraft-doctor.prom"}'
        values: 0x31
      - series: 'node_textfile_mtime_seconds{instance="b", file="/d/huffleraft-doctor.prom"}'
        values: 0x30 1860
      - series: 'node_textfile_mtime_seconds{instance="b", file="/d/huffleraft-backup.prom"}'
        values: 0x31
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples: []
      - expr: *firing
        eval_time: 31m
        exp_samples:
          - {labels: '{alertname="HuffleraftFileOutdated", instance="a"}', value: 2}

  - name: a mirror's machine is down, and another one reboots
    interval: 1m
    input_series:
      - series: 'up{job="huffleraft-machines", instance="a"}'
        values: 0x20
      - series: 'up{job="huffleraft-machines", instance="b"}'
        values: 0x19 1
    promql_expr_test:
      - expr: *firing
        eval_time: 19m
        exp_samples: []
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="HuffleraftFilesUnreachable", instance="a"}', value: 1}
