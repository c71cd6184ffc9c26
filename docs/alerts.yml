# Prometheus alert rules for a Heliograph node. Load them with `rule_files`; the metrics are those of /metrics.
groups:
  - name: heliograph
    rules:
      - alert: HeliographDown
        expr: up{job="heliograph"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          what: "systemctl status heliograph; the last lines of the log give the reason"

      - alert: HeliographErrors
        expr: |
          sum by (instance) (rate(heliograph_http_requests_total{status="5xx"}[5m]))
            / sum by (instance) (rate(heliograph_http_requests_total[5m])) > 0.01
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: over 1 % of requests fail with a server error"
          what: "look for `a request failed` in the log, by X-Request-Id"

      - alert: HeliographSlow
        expr: |
          histogram_quantile(0.99, sum by (instance, le)
            (rate(heliograph_http_request_seconds_bucket{route="/v1/feed"}[5m]))) > 0.5
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: 1 % of feed pages take over half a second"

      - alert: HeliographPublishLag
        expr: |
          histogram_quantile(0.99, sum by (instance, le)
            (rate(heliograph_publish_visible_seconds_bucket[5m]))) > 2
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: posts take over 2 s from publication to the feeds"
          what: "the disk is slow: check sync and commit times on the dashboard"

      - alert: HeliographDeadLetters
        expr: heliograph_dead_letters > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} dead letters ({{ $labels.kind }})"
          what: "`heliograph dead-letters list` or `heliograph media failed list`"

      - alert: HeliographMessagesPileUp
        expr: heliograph_messages_queued > 50000
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} messages between partitions are queued"

      - alert: HeliographStorageFull
        expr: heliograph_storage_full == 1
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} rejects writes: the disk or the quota is full"

      - alert: HeliographDiskFilling
        expr: predict_linear(heliograph_disk_free_bytes[6h], 4 * 24 * 3600) < 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the disk will be full within four days"

      - alert: HeliographDiskLow
        expr: heliograph_disk_free_bytes / heliograph_disk_bytes < 0.1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: less than a tenth of the disk is free"

      - alert: HeliographMapFilling
        expr: heliograph_lmdb_map_used_ratio > 0.8
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: shard {{ $labels.shard }} uses over 80 % of storage.map_bytes"
          what: "raise storage.map_bytes and restart the node; it reserves address space, not disk space"

      - alert: HeliographBlobsDamaged
        expr: increase(heliograph_blobs_damaged_total[1h]) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: stored files do not match their hash"
          what: "the disk is failing: stop the node, run `heliograph node check`, and restore a backup on another disk"

      - alert: HeliographPhotographsWait
        expr: heliograph_media_jobs_hindered > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} photos are waiting because of a problem on this node"
          what: "`job_hindered` in the log gives the reason"

      - alert: HeliographWorkersDie
        expr: rate(heliograph_media_worker_deaths_total[15m]) > 0.05
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: media workers crash repeatedly"

      - alert: HeliographNoLeader
        expr: heliograph_groups_leaderless > 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} groups have no leader; writes to them are paused"
          what: "`heliograph cluster status` names the unreachable nodes; a majority of the voters must be online"

      - alert: HeliographPeerLost
        expr: heliograph_peer_linked == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has no connection to node {{ $labels.peer }}"
          what: "start that node; if its disk is lost, run `heliograph cluster revoke` and let a new node join"

      - alert: HeliographClockOff
        expr: abs(heliograph_clock_off_seconds) > 0.25
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the clock is {{ $value }} s off; beyond 0.5 s the node leads nothing"
          what: "chronyc tracking"

      - alert: HeliographDataDamaged
        expr: heliograph_shards_damaged > 0 or heliograph_replicas_differing > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: stored rows are damaged, or replicas are not equal"
          what: "`heliograph cluster status` names them; look at the disk"

      - alert: HeliographDataRepaired
        expr: heliograph_shards_repaired > 0 or heliograph_journal_damage > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the last start repaired damaged data, and lost nothing"
          what: "look at the disk: it has lost data once"

      - alert: HeliographBlobsMissing
        expr: heliograph_blobs_missing > 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} lacks {{ $value }} blobs and cannot fetch them"
          what: "start the nodes that have them, then run `heliograph cluster repair`"

      - alert: HeliographCertificateExpiring
        expr: (heliograph_certificate_expiry_timestamp_seconds > 0) - time() < 86400
        for: 15m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: the certificate expires within a day"
          what: "`heliograph doctor` says why it was not renewed"

      - alert: HeliographCdnNotPurged
        expr: increase(heliograph_cdn_purges_total{result="failed"}[10m]) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the CDN may still show deleted or private photos"
          what: "`cdn_not_purged` in the log gives the reason"

      - alert: HeliographBackupFailing
        expr: max(heliograph_backup_failing) == 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "the last automatic backup had a problem"
          what: "`heliograph backup status` gives the reason"

      - alert: HeliographBackupOverdue
        expr: max(heliograph_backup_overdue) == 1
        for: 15m
        labels: {severity: page}
        annotations:
          summary: "an automatic backup is overdue"
          what: "`heliograph backup status` names the node and the destination"

      - alert: HeliographStandbyBehind
        expr: heliograph_standby_entry_age_seconds > 10 or heliograph_standby_blob_age_seconds > 60
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "standby {{ $labels.standby }} is behind: a disaster would lose the last {{ $value }} s"
          what: "`heliograph cluster status` shows whether it is unreachable, full or still copying"

      - alert: HeliographSearchBehind
        expr: heliograph_search_behind_seconds > 60
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: new posts cannot be found"
          what: "`heliograph doctor`; `heliograph node reindex` builds the search index again"

      - alert: HeliographTopicsFull
        expr: heliograph_topic_waiting_bytes > 2 ^ 23 * heliograph_topic_partitions + 2 ^ 25
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: topics get more records than can be stored, so their writers must wait"
          what: "look at the speed of the disk; `log_postponed` in the log gives the reason"

      - alert: HeliographTopicGroupBehind
        expr: |
          heliograph_topic_group_lag_records > 10000
            and heliograph_topic_group_lag_records > heliograph_topic_group_lag_records offset 1h
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "a program ({{ $labels.kind }}) is {{ $value }} records of a topic behind, and more each hour"
          what: "`heliograph topic lag` names it and its owner"

      - alert: HeliographClusterProblem
        expr: heliograph_cluster_problem{kind!~"fetching|few_copies"} > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: the cluster has a problem ({{ $labels.kind }})"
          what: "`heliograph cluster status` names it, and the remedy"

      - alert: HeliographSiteIsCopy
        expr: heliograph_site_is_copy == 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: the site counts as a copy, and sends no mail or other messages"
          what: "`heliograph doctor` has the evidence; if there is no other original, run `heliograph node adopt`"

      - alert: HeliographBucketFailing
        expr: heliograph_bucket_failing == 1 or sum without (cause) (rate(heliograph_bucket_errors_total[5m])) > 0.1
        for: 10m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }}: the bucket fails, so photos in it may not be readable"
          what: "`heliograph storage status` has the last error; `heliograph storage check` tests the bucket"

      - alert: HeliographBucketObjectsLost
        expr: heliograph_bucket_objects_missing > 0 or increase(heliograph_bucket_errors_total{cause=~"missing|damaged"}[1h]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: objects in the bucket are missing or damaged"
          what: "`heliograph storage sweep`; restore what stays missing from a backup"

      - alert: HeliographBucketBacklogGrowing
        expr: heliograph_bucket_backlog > 100 and heliograph_bucket_backlog > heliograph_bucket_backlog offset 1h
        for: 2h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} files wait for the bucket, and more each hour"
          what: "`heliograph storage status`; look at the speed of the line to the bucket"
