# Rules for Prometheus. Load it with `rule_files` and scrape /metrics of every node. Thresholds suit a cluster on one site with local SSDs: change what does
# not suit yours. `severity: page` is worth a person's night, `severity: ticket` a look on the next day. The nodes judge by the same rules themselves: see
# docs/operations/monitoring.md.
# Each runbook_url is a path in the package. Prefix it with the address at which you host the docs.
groups:
  - name: althing
    rules:
      - alert: AlthingTwoLeaders
        expr: max by (cluster) (althing_findings{check="elections",severity="problem"}) > 0
        labels: { severity: page }
        annotations:
          summary: 'Two nodes are leader in the same election term, so their data may diverge'
          description: 'This must never happen. Stop all writers, copy the data folder of each node, and run althing check replicas.'
          runbook_url: 'docs/operations/runbook.md#althingtwoleaders'
      - alert: AlthingReplicasDiffer
        expr: max by (cluster) (althing_replicas_unsound) > 0
        labels: { severity: page }
        annotations:
          summary: 'Replicas of a group differ: nodes that should hold the same data do not'
          description: 'Run althing doctor to find the faulty node. A node that disagrees with the majority stops itself. Replace that node: althing member replace ID. On pbft, restore a backup instead: that protocol cannot replace members.'
          runbook_url: 'docs/operations/runbook.md#althingreplicasdiffer'
      - alert: AlthingTokenRefused
        expr: min by (cluster) (time() - althing_fencing_refused_timestamp_seconds) < 600
        labels: { severity: ticket }
        annotations:
          summary: 'A write with a stale fencing token was rejected: its process had lost the lock'
          description: 'The store is intact. Find out why that process stalled until its lock expired: check althing_event_loop_delay_seconds, swapping and paused machines.'
          runbook_url: 'docs/operations/runbook.md#althingtokenrefused'
      - alert: AlthingProblem
        expr: max by (cluster, check) (althing_findings{severity="problem"}) > 0
        for: 120s
        labels: { severity: page }
        annotations:
          summary: 'althing doctor reports a problem: {{ $labels.check }}'
          description: 'Run althing doctor to see what is wrong, since when, and what to do.'
          runbook_url: 'docs/operations/runbook.md#althingproblem'
      - alert: AlthingNodeSilent
        expr: min by (cluster, instance) (up{job="althing"}) < 1
        for: 60s
        labels: { severity: page }
        annotations:
          summary: 'Node {{ $labels.instance }} does not answer'
          description: 'Check that the node is running, and read its log. A restarted node catches up automatically. If its machine is lost: althing member replace ID. On pbft, restore a backup instead: that protocol cannot replace members.'
          runbook_url: 'docs/operations/runbook.md#althingnodesilent'
      - alert: AlthingNotReady
        expr: min by (cluster, node) (althing_ready) < 1
        for: 120s
        labels: { severity: page }
        annotations:
          summary: 'Node {{ $labels.node }} is not ready'
          description: 'Request /ready from this node to see why. If the cluster has lost its quorum, start the other nodes; do not restart this one.'
          runbook_url: 'docs/operations/runbook.md#althingnotready'
      - alert: AlthingNoLeader
        expr: max by (cluster) (althing_raft_leader) < 1
        for: 30s
        labels: { severity: page }
        annotations:
          summary: 'The cluster has no leader: nothing can be written'
          description: 'Run althing status to see which nodes answer. A quorum of the voters must run and reach each other: a majority, or over two thirds with pbft.'
          runbook_url: 'docs/operations/runbook.md#althingnoleader'
      - alert: AlthingLeaderChanges
        expr: max by (cluster) (increase(althing_raft_leader_changes_total[3600s])) > 5
        labels: { severity: ticket }
        annotations:
          summary: 'The leader changed more than five times in an hour'
          description: 'A stalled process, a slow disk or a bad network causes elections. Run althing doctor, and check althing_event_loop_delay_seconds and althing_disk_sync_seconds.'
          runbook_url: 'docs/operations/runbook.md#althingleaderchanges'
      - alert: AlthingGroupWithoutLeader
        expr: max by (cluster) (althing_groups_leaderless) > 0
        for: 60s
        labels: { severity: page }
        annotations:
          summary: 'A replication group has no leader, so it cannot accept writes'
          description: 'Run althing doctor to find the group, and start its missing nodes. An election needs a majority of the replicas.'
          runbook_url: 'docs/operations/runbook.md#althinggroupwithoutleader'
      - alert: AlthingFollowerLags
        expr: max by (cluster) (althing_findings{check="lag",severity="warning"}) > 0
        for: 300s
        labels: { severity: ticket }
        annotations:
          summary: 'A node is far behind the leader'
          description: 'Run althing doctor to find the node. If the lag keeps growing, the disk or network of that node is too slow for this load.'
          runbook_url: 'docs/operations/runbook.md#althingfollowerlags'
      - alert: AlthingClockOff
        expr: max by (cluster) (althing_findings{check="clock",severity="warning"}) > 0
        for: 300s
        labels: { severity: ticket }
        annotations:
          summary: 'The clocks of the nodes differ by more than half a second'
          description: 'Run NTP or chrony on every machine. Until then, the timestamps shown for locks, logs and traces are inaccurate, but locks and leases still work correctly.'
          runbook_url: 'docs/operations/runbook.md#althingclockoff'
      - alert: AlthingDiskSlow
        expr: max by (cluster) (althing_findings{check="disk",severity="problem"}) > 0
        for: 300s
        labels: { severity: page }
        annotations:
          summary: 'A durable write takes more than 100 ms (p99)'
          description: 'Every write waits for this disk. Check what else writes to it, and drain the node if it stays slow: althing drain ID.'
          runbook_url: 'docs/operations/runbook.md#althingdiskslow'
      - alert: AlthingDiskFillsUp
        expr: min by (cluster, node) (althing_disk_free_bytes) < 1073741824
        for: 300s
        labels: { severity: ticket }
        annotations:
          summary: 'The disk of node {{ $labels.node }} has less than 1 GiB free'
          description: 'Free disk space: the node needs room for its log and two snapshots.'
          runbook_url: 'docs/operations/runbook.md#althingdiskfillsup'
      - alert: AlthingDiskFull
        expr: max by (cluster, node) (althing_disk_low) > 0
        labels: { severity: page }
        annotations:
          summary: 'The disk of node {{ $labels.node }} is almost full: the node cannot be leader, and refuses writes that need space'
          description: 'Free disk space now; deletes are still accepted. See docs/operations/troubleshooting.md, "A full disk".'
          runbook_url: 'docs/operations/runbook.md#althingdiskfull'
      - alert: AlthingBlocksUnreadable
        expr: max by (cluster) (althing_blob_blocks_unreadable) > 0
        for: 60s
        labels: { severity: page }
        annotations:
          summary: '{{ $value }} blocks of files and blobs cannot be read'
          description: 'Restart the unreachable nodes with their disks. If all nodes are up, the data is lost: run althing fs fsck to list the affected files.'
          runbook_url: 'docs/operations/runbook.md#althingblocksunreadable'
      - alert: AlthingBlocksDegraded
        expr: max by (cluster) (althing_blob_blocks_degraded) > 0
        for: 1800s
        labels: { severity: ticket }
        annotations:
          summary: 'Some file data has had too few replicas for half an hour: {{ $value }} data blocks are affected'
          description: 'If althing_blob_pending_bytes falls, repair is in progress. If it is 0, no node can take the replicas: bring nodes back, add one, or make room.'
          runbook_url: 'docs/operations/runbook.md#althingblocksdegraded'
      - alert: AlthingBlocksDamaged
        expr: sum by (cluster, node) (increase(althing_blob_damaged_total[3600s])) > 0
        labels: { severity: ticket }
        annotations:
          summary: 'Node {{ $labels.node }} found damaged or missing blocks of file data on its disk'
          description: 'The data is restored automatically from other replicas. If this happens again, the disk may be failing, so replace the node: althing member replace ID. On pbft, restore a backup instead: that protocol cannot replace members.'
          runbook_url: 'docs/operations/runbook.md#althingblocksdamaged'
      - alert: AlthingBlocksFillDisk
        expr: max by (cluster, member) (althing_member_blob_fill_ratio) > 0.85
        for: 300s
        labels: { severity: ticket }
        annotations:
          summary: 'File blocks use more than 85 % of the disk space available to them on node {{ $labels.member }}'
          description: 'Delete files, or add a node. If a node is lost, the other nodes need free space to rebuild its replicas.'
          runbook_url: 'docs/operations/runbook.md#althingblocksfilldisk'
      - alert: AlthingLoopHeldUp
        expr: max by (cluster, node) (althing_event_loop_delay_seconds{stat="p99"}) > 0.2
        for: 300s
        labels: { severity: ticket }
        annotations:
          summary: 'The event loop of node {{ $labels.node }} is lagging'
          description: 'Give the machine more CPU, or move other work off it. A loop that is blocked for the election timeout causes an election.'
          runbook_url: 'docs/operations/runbook.md#althingloopheldup'
      - alert: AlthingHeapNearlyFull
        expr: max by (cluster) (althing_findings{check="heap",severity="warning"}) > 0
        for: 300s
        labels: { severity: ticket }
        annotations:
          summary: 'A node has used most of its heap'
          description: 'The node crashes if it reaches its heap limit. Run althing doctor to find the node, and restart it with the higher limit that is suggested.'
          runbook_url: 'docs/operations/runbook.md#althingheapnearlyfull'
      - alert: AlthingStoreNearlyFull
        expr: max by (cluster) (althing_findings{check="quota",severity="warning"}) > 0
        for: 300s
        labels: { severity: ticket }
        annotations:
          summary: 'The store has used most of its quota'
          description: 'Delete what is not needed, or raise the quota: althing quota SIZE. At 100 % writes that need space are rejected (no-space).'
          runbook_url: 'docs/operations/runbook.md#althingstorenearlyfull'
      - alert: AlthingGroupNearlyFull
        expr: max by (cluster) (althing_groups_crowded) > 0
        for: 300s
        labels: { severity: ticket }
        annotations:
          summary: 'A replication group has used most of its storage quota'
          description: 'Run althing doctor to find the group. Then delete some of its data, or raise its quota: althing quota SIZE --group NAME.'
          runbook_url: 'docs/operations/runbook.md#althinggroupnearlyfull'
      - alert: AlthingWatchersLag
        expr: max by (cluster, node) (althing_watchers_set_aside) > 0
        for: 600s
        labels: { severity: ticket }
        annotations:
          summary: '{{ $value }} watches of node {{ $labels.node }} have not been read for ten minutes'
          description: 'The watching clients are stuck or too slow. Other clients are not affected. If the unread events are compacted, the client receives all its watched keys again.'
          runbook_url: 'docs/operations/runbook.md#althingwatcherslag'
      - alert: AlthingRateLimited
        expr: sum by (cluster, node) (rate(althing_rate_limited_total[300s])) > 1
        for: 900s
        labels: { severity: ticket }
        annotations:
          summary: 'Node {{ $labels.node }} is rejecting requests from callers that exceed their rate limit'
          description: 'Look for overloaded errors in the logs of your clients. Then slow that caller down, or raise the limit.'
          runbook_url: 'docs/operations/runbook.md#althingratelimited'
      - alert: AlthingOverloaded
        expr: sum by (cluster, place, program) (rate(althing_place_shed_total[120s])) > 1
        for: 180s
        labels: { severity: ticket }
        annotations:
          summary: 'Overload at {{ $labels.place }} in {{ $labels.program }}: requests are being refused'
          description: 'Add capacity there, or slow down the busiest caller. Service recovers as soon as the load falls.'
          runbook_url: 'docs/operations/runbook.md#althingoverloaded'
      - alert: AlthingNoBackup
        expr: max by (cluster) (althing_findings{check="backup",severity="warning"}) > 0
        for: 3600s
        labels: { severity: ticket }
        annotations:
          summary: 'The last backup is more than a week old, or there is none'
          description: 'Run althing backup FILE --all, then althing backup verify FILE. Keep the file on another machine.'
          runbook_url: 'docs/operations/runbook.md#althingnobackup'
      - alert: AlthingReplicasUnchecked
        expr: min by (cluster, group) (time() - althing_replicas_checked_timestamp_seconds) > 86400
        labels: { severity: ticket }
        annotations:
          summary: 'The replicas of group {{ $labels.group }} have not been compared for a day'
          description: 'Run althing check replicas to see why the comparison fails.'
          runbook_url: 'docs/operations/runbook.md#althingreplicasunchecked'
      - alert: AlthingCertificateEnds
        expr: max by (cluster, node, file) (time() - althing_certificate_end_timestamp_seconds) > -1209600
        labels: { severity: ticket }
        annotations:
          summary: 'The certificate {{ $labels.file }} of node {{ $labels.node }} expires in less than two weeks'
          description: 'Replace the file with a renewed certificate. It is reloaded without a restart.'
          runbook_url: 'docs/operations/runbook.md#althingcertificateends'
      - alert: AlthingAuditFails
        expr: max by (cluster, node) (althing_audit_failing) > 0
        labels: { severity: page }
        annotations:
          summary: 'Node {{ $labels.node }} cannot write its audit log'
          description: 'The node rejects administrative operations until the log is writable again. Check the disk of the node.'
          runbook_url: 'docs/operations/runbook.md#althingauditfails'
      - alert: AlthingWorkerStrained
        expr: max by (cluster, worker, resource) (althing_compute_worker_alarm) > 0
        for: 900s
        labels: { severity: ticket }
        annotations:
          summary: 'Worker {{ $labels.worker }} has been short of {{ $labels.resource }} for a quarter of an hour'
          description: 'Run althing compute status to see resource usage. Add workers, or raise the resources that tasks request, so that fewer run on each worker.'
          runbook_url: 'docs/operations/runbook.md#althingworkerstrained'
      - alert: AlthingInstancesMissing
        expr: max by (cluster, service) (althing_compute_instances_missing) > 0
        for: 300s
        labels: { severity: ticket }
        annotations:
          summary: '{{ $value }} instances of service {{ $labels.service }} are not running'
          description: 'Run althing compute status to see why the instances have not started.'
          runbook_url: 'docs/operations/runbook.md#althinginstancesmissing'
      - alert: AlthingTransactionsParked
        expr: max by (cluster, name) (althing_transactions{state="parked"}) > 0
        labels: { severity: ticket }
        annotations:
          summary: '{{ $value }} workflows or transactions of {{ $labels.name }} are parked: an error has stopped them'
          description: 'Run althing workflows list to see the errors. Most runs go on by themselves once the outage or bug is fixed. Use althing workflows retry for the rest.'
          runbook_url: 'docs/operations/runbook.md#althingtransactionsparked'
      - alert: AlthingTransactionsFailing
        expr: max by (cluster, name) (althing_transactions{state="failing"}) > 0
        for: 180s
        labels: { severity: ticket }
        annotations:
          summary: 'Steps of the workflow or transaction {{ $labels.name }} have been failing for three minutes'
          description: 'Run althing workflows list to see the errors. Until a transaction ends, the databases and services that take part in it may keep holding locks.'
          runbook_url: 'docs/operations/runbook.md#althingtransactionsfailing'
      - alert: AlthingWorkflowsFailed
        expr: max by (cluster, workflow) (althing_workflow_failed_runs{cause="exhausted"}) > 0
        labels: { severity: ticket }
        annotations:
          summary: '{{ $value }} runs of {{ $labels.workflow }} have failed, because a step used up its attempts or its time'
          description: 'Run althing workflows search --state failed --name {{ $labels.workflow }}. Fix the cause, then resume or cancel each run.'
          runbook_url: 'docs/operations/runbook.md#althingworkflowsfailed'
      - alert: AlthingWorkflowFailedRecently
        expr: min by (cluster, workflow) (time() - althing_workflow_failed_timestamp_seconds) < 86400
        labels: { severity: ticket }
        annotations:
          summary: 'A run of {{ $labels.workflow }} has failed within the last day'
          description: 'Run althing workflows search --state failed --name {{ $labels.workflow }} --ended-within 1d. If a refusal such as a declined card is routine, catch it and return a result.'
          runbook_url: 'docs/operations/runbook.md#althingworkflowfailedrecently'
      - alert: AlthingJobsWait
        expr: max by (cluster, queue) (time() - althing_queue_due_timestamp_seconds) > 900
        for: 120s
        labels: { severity: ticket }
        annotations:
          summary: 'A job in queue {{ $labels.queue }} was due 15 minutes ago and has not finished'
          description: 'Run althing queues list to see whether the queue is paused, has no workers, or gets more jobs than it can do.'
          runbook_url: 'docs/operations/runbook.md#althingjobswait'
      - alert: AlthingQueueGrows
        expr: max by (cluster, queue) (althing_queue_jobs{state="waiting"}) > 5000
        for: 300s
        labels: { severity: ticket }
        annotations:
          summary: '{{ $value }} jobs wait in queue {{ $labels.queue }}'
          description: 'Run more workers, or find out why they are slow. The queue refuses new jobs at its maxJobs, or when the store is full.'
          runbook_url: 'docs/operations/runbook.md#althingqueuegrows'
      - alert: AlthingJobsDead
        expr: max by (cluster, queue) (althing_queue_jobs{state="dead"}) > 0
        for: 300s
        labels: { severity: ticket }
        annotations:
          summary: 'Queue {{ $labels.queue }} has jobs in its dead-letter queue'
          description: 'Run althing queues jobs {{ $labels.queue }} --state dead to see why the jobs failed. Then replay or purge them.'
          runbook_url: 'docs/operations/runbook.md#althingjobsdead'
      - alert: AlthingDeadLetters
        expr: max by (cluster) (althing_findings{check="dead-letters",severity="warning"}) > 0
        labels: { severity: ticket }
        annotations:
          summary: 'Actors, tasks or outboxes have dead letters'
          description: 'Run althing doctor to find them. Fix the cause, then run althing actors replay-all, althing compute replay or outbox.retry().'
          runbook_url: 'docs/operations/runbook.md#althingdeadletters'
      - alert: AlthingScheduleFailed
        expr: max by (cluster) (althing_findings{check="failed-schedules",severity="warning"}) > 0
        labels: { severity: ticket }
        annotations:
          summary: 'The last run of a cron schedule failed or was interrupted'
          description: 'Run althing doctor to find the schedule. Fix the cause, then run althing cron replay.'
          runbook_url: 'docs/operations/runbook.md#althingschedulefailed'
      - alert: AlthingWorkStuck
        expr: max by (cluster) (althing_findings{check="stuck-work",severity="warning"}) > 0
        for: 120s
        labels: { severity: ticket }
        annotations:
          summary: 'Work cannot advance: it hangs, crashes its process, or has no code to run it'
          description: 'Run althing doctor to see the work, and the command that helps.'
          runbook_url: 'docs/operations/runbook.md#althingworkstuck'
      - alert: AlthingConsumersStalled
        expr: max by (cluster) (althing_findings{check="consumer-lag",severity="warning"}) > 0
        labels: { severity: ticket }
        annotations:
          summary: 'A consumer group has left a message unread for five minutes'
          description: 'Run althing doctor to find the group. Check that its consumers run, and read their logs.'
          runbook_url: 'docs/operations/runbook.md#althingconsumersstalled'
      - alert: AlthingProcessFailing
        expr: max by (cluster) (althing_findings{check="processes",severity="warning"}) > 0
        for: 120s
        labels: { severity: ticket }
        annotations:
          summary: 'Background work keeps failing in a process of the application'
          description: 'Run althing doctor to see the process and its error.'
          runbook_url: 'docs/operations/runbook.md#althingprocessfailing'
      - alert: AlthingStreamFailed
        expr: max by (cluster, stream) (althing_stream_failed) > 0
        labels: { severity: ticket }
        annotations:
          summary: 'Stream job {{ $labels.stream }} has failed'
          description: 'Run althing streams show {{ $labels.stream }} to see the error and the event that caused it. Fix the code, or run althing streams skip {{ $labels.stream }}.'
          runbook_url: 'docs/operations/runbook.md#althingstreamfailed'
      - alert: AlthingStreamDropsEvents
        expr: max by (cluster, stream) (increase(althing_stream_dropped_events_total[3600s])) > 0
        labels: { severity: ticket }
        annotations:
          summary: 'Stream job {{ $labels.stream }} has dropped events that arrived late or could not be processed'
          description: 'Run althing streams show {{ $labels.stream }} to count them for each stage. The job''s log has examples.'
          runbook_url: 'docs/operations/runbook.md#althingstreamdropsevents'
      - alert: AlthingBreakerOpen
        expr: max by (cluster, policy) (althing_policy_instances{state="open"}) > 0
        for: 600s
        labels: { severity: ticket }
        annotations:
          summary: 'The circuit breaker of the policy {{ $labels.policy }} has been rejecting calls for ten minutes'
          description: 'Run althing resilience list to see which processes saw the dependency fail, and with what error.'
          runbook_url: 'docs/operations/runbook.md#althingbreakeropen'
      - alert: AlthingVersionsDiffer
        expr: max by (cluster) (althing_findings{check="version",severity="warning"}) > 0
        for: 86400s
        labels: { severity: ticket }
        annotations:
          summary: 'The nodes have run different versions for a day'
          description: 'Finish the upgrade: run the same version everywhere.'
          runbook_url: 'docs/operations/runbook.md#althingversionsdiffer'
  # What only Prometheus can say.
  - name: althing-more
    rules:
      - alert: AlthingQuorumAtRisk
        expr: sum by (cluster) (althing_ready) <= floor(max by (cluster) (althing_members{kind="voter"}) / 2) + 1 and max by (cluster) (althing_members{kind="voter"}) > 2
        for: 5m
        labels: { severity: page }
        annotations:
          summary: 'One more failure stops all writes of {{ $labels.cluster }}'
          description: 'Bring the missing nodes back, or replace them: althing member replace ID. On pbft, restore a backup instead.'
          runbook_url: 'docs/operations/runbook.md#althingquorumatrisk'
