import type { AlertRule } from './alert-rule.ts'

type Finding = Pick<AlertRule, 'metric' | 'where' | 'above'>

/** What the doctor finds. */
const found = (check: string, severity: 'problem' | 'warning'): Finding => ({
  metric: 'althing_findings',
  where: { check, severity },
  above: 0,
})

const day = 86_400

/** Rules that need no set-up. `docs/examples/alerts.yml` has the same for Prometheus. */
export const readyRules: readonly AlertRule[] = [
  {
    name: 'AlthingTwoLeaders',
    severity: 'page',
    ...found('elections', 'problem'),
    summary: 'Two nodes lead in one term',
    advice:
      'This must never happen. Stop all writers, take a backup of each node, and compare them: althing doctor names the nodes.',
  },
  {
    name: 'AlthingReplicasDiffer',
    severity: 'page',
    metric: 'althing_replicas_unsound',
    above: 0,
    summary: 'Replicas of a group differ',
    advice:
      'althing doctor names the node; where most replicas agree it has stopped itself. Replace it: althing member replace ID. On pbft, restore a backup instead.',
  },
  {
    name: 'AlthingTokenRefused',
    metric: 'althing_fencing_refused_timestamp_seconds',
    measure: 'age',
    combine: 'min',
    below: 600,
    summary: 'A program wrote under a lock that it had lost, and was refused',
    advice:
      'Nothing was harmed in the store. Find out what stopped that program for so long: althing_event_loop_delay_seconds, swapping, a paused machine.',
  },
  {
    name: 'AlthingProblem',
    severity: 'page',
    metric: 'althing_findings',
    where: { severity: 'problem' },
    by: ['check'],
    above: 0,
    for: '2m',
    summary: 'The doctor finds a problem: {check}',
    advice: 'althing doctor says what is wrong, since when, and what to do.',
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
      'See whether its process runs and read its log. Started again, it catches up by itself. If its machine is lost: althing member replace ID. On pbft, restore a backup instead.',
  },
  {
    name: 'AlthingNotReady',
    severity: 'page',
    metric: 'althing_ready',
    by: ['node'],
    below: 1,
    for: '2m',
    summary: 'Node {node} is not ready',
    advice: 'Its /ready says why. Without a quorum: bring the other nodes back; do not restart this one.',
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
      'althing status shows which nodes answer. A quorum of the voters must run and reach each other: a majority, or over two thirds with pbft.',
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
      'Look at althing_event_loop_delay_seconds, althing_disk_sync_seconds and the network between the nodes; althing doctor compares them.',
  },
  {
    name: 'AlthingGroupWithoutLeader',
    severity: 'page',
    metric: 'althing_groups_leaderless',
    above: 0,
    for: '1m',
    summary: 'A group has no leader',
    advice: 'althing doctor names it. Most of its replicas must run: bring their nodes back.',
  },
  {
    name: 'AlthingFollowerLags',
    ...found('lag', 'warning'),
    for: '5m',
    summary: 'A node is far behind the leader',
    advice: 'If that grows, its disk or network is too slow for this load. althing doctor names it.',
  },
  {
    name: 'AlthingClockOff',
    ...found('clock', 'warning'),
    for: '5m',
    summary: 'The clocks of the nodes differ by more than half a second',
    advice:
      'Run NTP or chrony on every machine. The times in locks, logs and traces are wrong, but no decision depends on them.',
  },
  {
    name: 'AlthingDiskSlow',
    severity: 'page',
    ...found('disk', 'problem'),
    for: '5m',
    summary: 'A durable write takes more than 100 ms (p99)',
    advice:
      'Every write waits for it. See what else writes to that disk; drain the node if it stays so: althing drain ID.',
  },
  {
    name: 'AlthingDiskFillsUp',
    metric: 'althing_disk_free_bytes',
    by: ['node'],
    below: 1_073_741_824,
    recovers: 1_181_116_006,
    for: '5m',
    summary: 'The disk of node {node} has less than 1 GiB free',
    advice: 'Make room: the log and two snapshots must fit.',
  },
  {
    name: 'AlthingDiskFull',
    severity: 'page',
    metric: 'althing_disk_low',
    by: ['node'],
    above: 0,
    summary: 'The disk of node {node} is almost full: it does not lead, and refuses writes that need space',
    advice:
      'Make room on it now; deletes are still let in. See docs/operations/troubleshooting.md, "A full disk".',
  },
  {
    name: 'AlthingBlocksUnreadable',
    severity: 'page',
    metric: 'althing_blob_blocks_unreadable',
    above: 0,
    for: '1m',
    summary: '{value} blocks of files and blobs cannot be read',
    advice:
      'Bring back the nodes that do not answer, with their disks. If all answer, the bytes are lost: althing fs fsck names the files.',
  },
  {
    name: 'AlthingBlocksDegraded',
    metric: 'althing_blob_blocks_degraded',
    above: 0,
    for: '30m',
    summary: 'Blocks have lacked a replica for half an hour: {value} now',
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
    summary: 'Node {node} found damaged or missing blocks on its disk',
    advice:
      'They are replaced from other replicas. If it happens again, replace the disk: althing member replace ID. On pbft, restore a backup instead.',
  },
  {
    name: 'AlthingBlocksFillDisk',
    metric: 'althing_member_blob_fill_ratio',
    by: ['member'],
    above: 0.85,
    recovers: 0.8,
    for: '5m',
    summary: 'Blocks take more than 85 % of the room that node {member} has for them',
    advice: 'Delete files, or add a node. The replicas of a lost node need room on the others.',
  },
  {
    name: 'AlthingLoopHeldUp',
    metric: 'althing_event_loop_delay_seconds',
    where: { stat: 'p99' },
    by: ['node'],
    above: 0.2,
    recovers: 0.1,
    for: '5m',
    summary: 'The event loop of node {node} runs late',
    advice:
      'Give the machine more CPU, or run less beside the node. A loop that is blocked for the election timeout causes an election.',
  },
  {
    name: 'AlthingStoreNearlyFull',
    ...found('quota', 'warning'),
    for: '5m',
    summary: 'The store has used most of its quota',
    advice:
      'Delete what is not needed, or raise the quota: althing quota SIZE. At 100 % whatever grows is refused (no-space).',
  },
  {
    name: 'AlthingGroupNearlyFull',
    metric: 'althing_groups_crowded',
    above: 0,
    for: '5m',
    summary: 'A group is nearly full',
    advice: 'althing doctor names it: delete from it, or althing quota SIZE --group NAME.',
  },
  {
    name: 'AlthingWatchersLag',
    metric: 'althing_watchers_set_aside',
    by: ['node'],
    above: 0,
    for: '10m',
    summary: '{value} watches of node {node} have not been read for ten minutes',
    advice:
      'Their clients are stuck or too slow. They harm nobody else; one that falls behind a compaction is sent its whole range again.',
  },
  {
    name: 'AlthingRateLimited',
    metric: 'althing_rate_limited_total',
    measure: 'perSecond',
    by: ['node'],
    above: 1,
    for: '15m',
    summary: 'Node {node} refuses requests of callers past their rate limit',
    advice: 'Find the caller in its log, and slow it down, or raise the limit.',
  },
  {
    name: 'AlthingNoBackup',
    ...found('backup', 'warning'),
    for: '1h',
    summary: 'The last backup is more than a week old, or there is none',
    advice: 'althing backup FILE --all, then althing backup verify FILE; keep it on another machine.',
  },
  {
    name: 'AlthingReplicasUnchecked',
    metric: 'althing_replicas_checked_timestamp_seconds',
    measure: 'age',
    combine: 'min',
    by: ['group'],
    above: day,
    summary: 'The replicas of group {group} have not been compared for a day',
    advice: 'althing check replicas says what is in the way.',
  },
  {
    name: 'AlthingCertificateEnds',
    metric: 'althing_certificate_end_timestamp_seconds',
    measure: 'age',
    by: ['node', 'file'],
    above: -14 * day,
    summary: 'The certificate {file} of node {node} expires in less than two weeks',
    advice: 'Put a renewed one in its place: it is read again without a restart.',
  },
  {
    name: 'AlthingAuditFails',
    severity: 'page',
    metric: 'althing_audit_failing',
    by: ['node'],
    above: 0,
    summary: 'Node {node} cannot write its audit log',
    advice: 'What operators do is refused there until it can. Look at its disk.',
  },
  {
    name: 'AlthingWorkerStrained',
    metric: 'althing_compute_worker_alarm',
    by: ['worker', 'resource'],
    above: 0,
    for: '15m',
    summary: 'Worker {worker} has been short of {resource} for a quarter of an hour',
    advice: 'althing compute status shows its use. Add workers, or let tasks ask for what they really need.',
  },
  {
    name: 'AlthingInstancesMissing',
    metric: 'althing_compute_instances_missing',
    by: ['service'],
    above: 0,
    for: '5m',
    summary: '{value} instances of service {service} do not run',
    advice: 'althing compute status shows why they wait.',
  },
  {
    name: 'AlthingTransactionsParked',
    metric: 'althing_transactions',
    where: { state: 'parked' },
    by: ['name'],
    above: 0,
    summary: 'Transactions of {name} wait for an operator: {value} now',
    advice: 'althing tx list shows them. Remove the cause, then retry them.',
  },
  {
    name: 'AlthingTransactionsFailing',
    metric: 'althing_transactions',
    where: { state: 'failing' },
    by: ['name'],
    above: 0,
    for: '10m',
    summary: 'Steps of {name} have been failing for ten minutes',
    advice: 'althing tx list shows which. A party in doubt may be holding locks meanwhile.',
  },
  {
    name: 'AlthingJobsWait',
    metric: 'althing_queue_due_timestamp_seconds',
    measure: 'age',
    by: ['queue'],
    above: 900,
    for: '2m',
    summary: 'A job of queue {queue} is due for a quarter of an hour and has not ended',
    advice:
      'althing queues list shows whether the queue is paused, has no workers, or gets more jobs than it can do.',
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
      'Run more workers, or find out why they are slow. At its bound (10,000 jobs unless you set another) the queue refuses new ones.',
  },
  {
    name: 'AlthingJobsDead',
    metric: 'althing_queue_jobs',
    where: { state: 'dead' },
    by: ['queue'],
    above: 0,
    for: '5m',
    summary: 'Queue {queue} has jobs in its dead-letter queue',
    advice: 'althing queues jobs {queue} --state dead shows why. Then replay or purge them.',
  },
  {
    name: 'AlthingBreakerOpen',
    metric: 'althing_policy_instances',
    where: { state: 'open' },
    by: ['policy'],
    above: 0,
    for: '10m',
    summary: 'Calls under the policy {policy} have been refused for ten minutes',
    advice: 'althing resilience list shows who saw the dependency fail, and what it said.',
  },
  {
    name: 'AlthingVersionsDiffer',
    ...found('version', 'warning'),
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
