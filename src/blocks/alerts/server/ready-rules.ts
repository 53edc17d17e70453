import type { AlertRule } from './alert-rule.ts'

/** The condition for a rule that fires on a finding of `althing doctor`. */
const finding = (check: string, severity: 'problem' | 'warning') => ({
  metric: 'althing_findings',
  where: { check, severity },
  above: 0,
})

const day = 86_400

/** The built-in alert rules. `docs/examples/alerts.yml` has the same rules for Prometheus. */
export const readyRules: readonly AlertRule[] = [
  {
    name: 'AlthingTwoLeaders',
    severity: 'page',
    ...finding('elections', 'problem'),
    summary: 'Two nodes are leader in the same election term, so their data may diverge',
    advice:
      'This must never happen. Stop all writers, copy the data folder of each node, and run althing check replicas.',
  },
  {
    name: 'AlthingReplicasDiffer',
    severity: 'page',
    metric: 'althing_replicas_unsound',
    above: 0,
    summary: 'Replicas of a group differ: nodes that should hold the same data do not',
    advice:
      'Run althing doctor to find the faulty node. A node that disagrees with the majority stops itself. Replace that node: althing member replace ID. On pbft, restore a backup instead: that protocol cannot replace members.',
  },
  {
    name: 'AlthingTokenRefused',
    metric: 'althing_fencing_refused_timestamp_seconds',
    measure: 'age',
    combine: 'min',
    below: 600,
    summary: 'A write with a stale fencing token was rejected: its process had lost the lock',
    advice:
      'The store is intact. Find out why that process stalled until its lock expired: check althing_event_loop_delay_seconds, swapping and paused machines.',
  },
  {
    name: 'AlthingProblem',
    severity: 'page',
    metric: 'althing_findings',
    where: { severity: 'problem' },
    by: ['check'],
    above: 0,
    for: '2m',
    summary: 'althing doctor reports a problem: {check}',
    advice: 'Run althing doctor to see what is wrong, since when, and what to do.',
  },
  {
    name: 'AlthingNodeSilent',
    severity: 'page',
    metric: 'up',
    where: { job: 'althing' },
    by: ['instance'],
    below: 1,
    for: '1m',
    summary: 'Node {instance} does not answer',
    advice:
      'Check that the node is running, and read its log. A restarted node catches up automatically. If its machine is lost: althing member replace ID. On pbft, restore a backup instead: that protocol cannot replace members.',
  },
  {
    name: 'AlthingNotReady',
    severity: 'page',
    metric: 'althing_ready',
    by: ['node'],
    below: 1,
    for: '2m',
    summary: 'Node {node} is not ready',
    advice:
      'Request /ready from this node to see why. If the cluster has lost its quorum, start the other nodes; do not restart this one.',
  },
  {
    name: 'AlthingNoLeader',
    severity: 'page',
    metric: 'althing_raft_leader',
    combine: 'max',
    below: 1,
    for: '30s',
    summary: 'The cluster has no leader: nothing can be written',
    advice:
      'Run althing status to see which nodes answer. A quorum of the voters must run and reach each other: a majority, or over two thirds with pbft.',
  },
  {
    name: 'AlthingLeaderChanges',
    metric: 'althing_raft_leader_changes_total',
    measure: 'increase',
    over: '1h',
    combine: 'max',
    above: 5,
    summary: 'The leader changed more than five times in an hour',
    advice:
      'A stalled process, a slow disk or a bad network causes elections. Run althing doctor, and check althing_event_loop_delay_seconds and althing_disk_sync_seconds.',
  },
  {
    name: 'AlthingGroupWithoutLeader',
    severity: 'page',
    metric: 'althing_groups_leaderless',
    above: 0,
    for: '1m',
    summary: 'A replication group has no leader, so it cannot accept writes',
    advice:
      'Run althing doctor to find the group, and start its missing nodes. An election needs a majority of the replicas.',
  },
  {
    name: 'AlthingFollowerLags',
    ...finding('lag', 'warning'),
    for: '5m',
    summary: 'A node is far behind the leader',
    advice:
      'Run althing doctor to find the node. If the lag keeps growing, the disk or network of that node is too slow for this load.',
  },
  {
    name: 'AlthingClockOff',
    ...finding('clock', 'warning'),
    for: '5m',
    summary: 'The clocks of the nodes differ by more than half a second',
    advice:
      'Run NTP or chrony on every machine. Until then, the timestamps shown for locks, logs and traces are inaccurate, but locks and leases still work correctly.',
  },
  {
    name: 'AlthingDiskSlow',
    severity: 'page',
    ...finding('disk', 'problem'),
    for: '5m',
    summary: 'A durable write takes more than 100 ms (p99)',
    advice:
      'Every write waits for this disk. Check what else writes to it, and drain the node if it stays slow: althing drain ID.',
  },
  {
    name: 'AlthingDiskFillsUp',
    metric: 'althing_disk_free_bytes',
    by: ['node'],
    below: 1_073_741_824,
    recovers: 1_181_116_006,
    for: '5m',
    summary: 'The disk of node {node} has less than 1 GiB free',
    advice: 'Free disk space: the node needs room for its log and two snapshots.',
  },
  {
    name: 'AlthingDiskFull',
    severity: 'page',
    metric: 'althing_disk_low',
    by: ['node'],
    above: 0,
    summary:
      'The disk of node {node} is almost full: the node cannot be leader, and refuses writes that need space',
    advice:
      'Free disk space now; deletes are still accepted. See docs/operations/troubleshooting.md, "A full disk".',
  },
  {
    name: 'AlthingBlocksUnreadable',
    severity: 'page',
    metric: 'althing_blob_blocks_unreadable',
    above: 0,
    for: '1m',
    summary: '{value} blocks of files and blobs cannot be read',
    advice:
      'Restart the unreachable nodes with their disks. If all nodes are up, the data is lost: run althing fs fsck to list the affected files.',
  },
  {
    name: 'AlthingBlocksDegraded',
    metric: 'althing_blob_blocks_degraded',
    above: 0,
    for: '30m',
    summary: 'Some file data has had too few replicas for half an hour: {value} data blocks are affected',
    advice:
      'If althing_blob_pending_bytes falls, repair is in progress. If it is 0, no node can take the replicas: bring nodes back, add one, or make room.',
  },
  {
    name: 'AlthingBlocksDamaged',
    metric: 'althing_blob_damaged_total',
    measure: 'increase',
    over: '1h',
    by: ['node'],
    above: 0,
    summary: 'Node {node} found damaged or missing blocks of file data on its disk',
    advice:
      'The data is restored automatically from other replicas. If this happens again, the disk may be failing, so replace the node: althing member replace ID. On pbft, restore a backup instead: that protocol cannot replace members.',
  },
  {
    name: 'AlthingBlocksFillDisk',
    metric: 'althing_member_blob_fill_ratio',
    by: ['member'],
    above: 0.85,
    recovers: 0.8,
    for: '5m',
    summary: 'File blocks use more than 85 % of the disk space available to them on node {member}',
    advice:
      'Delete files, or add a node. If a node is lost, the other nodes need free space to rebuild its replicas.',
  },
  {
    name: 'AlthingLoopHeldUp',
    metric: 'althing_event_loop_delay_seconds',
    where: { stat: 'p99' },
    by: ['node'],
    above: 0.2,
    recovers: 0.1,
    for: '5m',
    summary: 'The event loop of node {node} is lagging',
    advice:
      'Give the machine more CPU, or move other work off it. A loop that is blocked for the election timeout causes an election.',
  },
  {
    name: 'AlthingHeapNearlyFull',
    ...finding('heap', 'warning'),
    for: '5m',
    summary: 'A node has used most of its heap',
    advice:
      'The node crashes if it reaches its heap limit. Run althing doctor to find the node, and restart it with the higher limit that is suggested.',
  },
  {
    name: 'AlthingStoreNearlyFull',
    ...finding('quota', 'warning'),
    for: '5m',
    summary: 'The store has used most of its quota',
    advice:
      'Delete what is not needed, or raise the quota: althing quota SIZE. At 100 % writes that need space are rejected (no-space).',
  },
  {
    name: 'AlthingGroupNearlyFull',
    metric: 'althing_groups_crowded',
    above: 0,
    for: '5m',
    summary: 'A replication group has used most of its storage quota',
    advice:
      'Run althing doctor to find the group. Then delete some of its data, or raise its quota: althing quota SIZE --group NAME.',
  },
  {
    name: 'AlthingWatchersLag',
    metric: 'althing_watchers_set_aside',
    by: ['node'],
    above: 0,
    for: '10m',
    summary: '{value} watches of node {node} have not been read for ten minutes',
    advice:
      'The watching clients are stuck or too slow. Other clients are not affected. If the unread events are compacted, the client receives all its watched keys again.',
  },
  {
    name: 'AlthingRateLimited',
    metric: 'althing_rate_limited_total',
    measure: 'perSecond',
    by: ['node'],
    above: 1,
    for: '15m',
    summary: 'Node {node} is rejecting requests from callers that exceed their rate limit',
    advice:
      'Look for overloaded errors in the logs of your clients. Then slow that caller down, or raise the limit.',
  },
  {
    name: 'AlthingOverloaded',
    metric: 'althing_place_shed_total',
    measure: 'perSecond',
    over: '2m',
    by: ['place', 'program'],
    above: 1,
    for: '3m',
    summary: 'Overload at {place} in {program}: requests are being refused',
    advice:
      'Add capacity there, or slow down the busiest caller. Service recovers as soon as the load falls.',
  },
  {
    name: 'AlthingNoBackup',
    ...finding('backup', 'warning'),
    for: '1h',
    summary: 'The last backup is more than a week old, or there is none',
    advice:
      'Run althing backup FILE --all, then althing backup verify FILE. Keep the file on another machine.',
  },
  {
    name: 'AlthingReplicasUnchecked',
    metric: 'althing_replicas_checked_timestamp_seconds',
    measure: 'age',
    combine: 'min',
    by: ['group'],
    above: day,
    summary: 'The replicas of group {group} have not been compared for a day',
    advice: 'Run althing check replicas to see why the comparison fails.',
  },
  {
    name: 'AlthingCertificateEnds',
    metric: 'althing_certificate_end_timestamp_seconds',
    measure: 'age',
    by: ['node', 'file'],
    above: -14 * day,
    summary: 'The certificate {file} of node {node} expires in less than two weeks',
    advice: 'Replace the file with a renewed certificate. It is reloaded without a restart.',
  },
  {
    name: 'AlthingAuditFails',
    severity: 'page',
    metric: 'althing_audit_failing',
    by: ['node'],
    above: 0,
    summary: 'Node {node} cannot write its audit log',
    advice:
      'The node rejects administrative operations until the log is writable again. Check the disk of the node.',
  },
  {
    name: 'AlthingWorkerStrained',
    metric: 'althing_compute_worker_alarm',
    by: ['worker', 'resource'],
    above: 0,
    for: '15m',
    summary: 'Worker {worker} has been short of {resource} for a quarter of an hour',
    advice:
      'Run althing compute status to see resource usage. Add workers, or raise the resources that tasks request, so that fewer run on each worker.',
  },
  {
    name: 'AlthingInstancesMissing',
    metric: 'althing_compute_instances_missing',
    by: ['service'],
    above: 0,
    for: '5m',
    summary: '{value} instances of service {service} are not running',
    advice: 'Run althing compute status to see why the instances have not started.',
  },
  {
    name: 'AlthingTransactionsParked',
    metric: 'althing_transactions',
    where: { state: 'parked' },
    by: ['name'],
    above: 0,
    summary: '{value} workflows or transactions of {name} are parked: an error has stopped them',
    advice:
      'Run althing workflows list to see the errors. Most runs go on by themselves once the outage or bug is fixed. Use althing workflows retry for the rest.',
  },
  {
    name: 'AlthingTransactionsFailing',
    metric: 'althing_transactions',
    where: { state: 'failing' },
    by: ['name'],
    above: 0,
    // Ten attempts take at least four minutes.
    for: '3m',
    summary: 'Steps of the workflow or transaction {name} have been failing for three minutes',
    advice:
      'Run althing workflows list to see the errors. Until a transaction ends, the databases and services that take part in it may keep holding locks.',
  },
  {
    name: 'AlthingWorkflowsFailed',
    metric: 'althing_workflow_failed_runs',
    where: { cause: 'exhausted' },
    by: ['workflow'],
    above: 0,
    summary: '{value} runs of {workflow} have failed, because a step used up its attempts or its time',
    advice:
      'Run althing workflows search --state failed --name {workflow}. Fix the cause, then resume or cancel each run.',
  },
  {
    name: 'AlthingWorkflowFailedRecently',
    metric: 'althing_workflow_failed_timestamp_seconds',
    measure: 'age',
    by: ['workflow'],
    below: day,
    summary: 'A run of {workflow} has failed within the last day',
    advice:
      'Run althing workflows search --state failed --name {workflow} --ended-within 1d. If a refusal such as a declined card is routine, catch it and return a result.',
  },
  {
    name: 'AlthingJobsWait',
    metric: 'althing_queue_due_timestamp_seconds',
    measure: 'age',
    by: ['queue'],
    above: 900,
    for: '2m',
    summary: 'A job in queue {queue} was due 15 minutes ago and has not finished',
    advice:
      'Run althing queues list to see whether the queue is paused, has no workers, or gets more jobs than it can do.',
  },
  {
    name: 'AlthingQueueGrows',
    metric: 'althing_queue_jobs',
    where: { state: 'waiting' },
    by: ['queue'],
    above: 5_000,
    recovers: 4_000,
    for: '5m',
    summary: '{value} jobs wait in queue {queue}',
    advice:
      'Run more workers, or find out why they are slow. The queue refuses new jobs at its maxJobs, or when the store is full.',
  },
  {
    name: 'AlthingJobsDead',
    metric: 'althing_queue_jobs',
    where: { state: 'dead' },
    by: ['queue'],
    above: 0,
    for: '5m',
    summary: 'Queue {queue} has jobs in its dead-letter queue',
    advice:
      'Run althing queues jobs {queue} --state dead to see why the jobs failed. Then replay or purge them.',
  },
  {
    name: 'AlthingDeadLetters',
    ...finding('dead-letters', 'warning'),
    summary: 'Actors, tasks or outboxes have dead letters',
    advice:
      'Run althing doctor to find them. Fix the cause, then run althing actors replay-all, althing compute replay or outbox.retry().',
  },
  {
    name: 'AlthingScheduleFailed',
    ...finding('failed-schedules', 'warning'),
    summary: 'The last run of a cron schedule failed or was interrupted',
    advice: 'Run althing doctor to find the schedule. Fix the cause, then run althing cron replay.',
  },
  {
    name: 'AlthingWorkStuck',
    ...finding('stuck-work', 'warning'),
    for: '2m',
    summary: 'Work cannot advance: it hangs, crashes its process, or has no code to run it',
    advice: 'Run althing doctor to see the work, and the command that helps.',
  },
  {
    name: 'AlthingConsumersStalled',
    ...finding('consumer-lag', 'warning'),
    summary: 'A consumer group has left a message unread for five minutes',
    advice: 'Run althing doctor to find the group. Check that its consumers run, and read their logs.',
  },
  {
    name: 'AlthingProcessFailing',
    ...finding('processes', 'warning'),
    for: '2m',
    summary: 'Background work keeps failing in a process of the application',
    advice: 'Run althing doctor to see the process and its error.',
  },
  {
    name: 'AlthingStreamFailed',
    metric: 'althing_stream_failed',
    by: ['stream'],
    above: 0,
    summary: 'Stream job {stream} has failed',
    advice:
      'Run althing streams show {stream} to see the error and the event that caused it. Fix the code, or run althing streams skip {stream}.',
  },
  {
    name: 'AlthingStreamDropsEvents',
    metric: 'althing_stream_dropped_events_total',
    measure: 'increase',
    over: '1h',
    by: ['stream'],
    combine: 'max',
    above: 0,
    summary: 'Stream job {stream} has dropped events that arrived late or could not be processed',
    advice: "Run althing streams show {stream} to count them for each stage. The job's log has examples.",
  },
  {
    name: 'AlthingBreakerOpen',
    metric: 'althing_policy_instances',
    where: { state: 'open' },
    by: ['policy'],
    above: 0,
    for: '10m',
    summary: 'The circuit breaker of the policy {policy} has been rejecting calls for ten minutes',
    advice:
      'Run althing resilience list to see which processes saw the dependency fail, and with what error.',
  },
  {
    name: 'AlthingVersionsDiffer',
    ...finding('version', 'warning'),
    for: '1d',
    summary: 'The nodes have run different versions for a day',
    advice: 'Finish the upgrade: run the same version everywhere.',
  },
]

/** The runbook entry of a built-in rule, as a path in the package. Users' rules have none. */
export function runbookOf(rule: string): string | undefined {
  return readyRules.some(({ name }) => name === rule)
    ? `docs/operations/runbook.md#${rule.toLowerCase()}`
    : undefined
}
