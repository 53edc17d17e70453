// What the help texts of the metrics leave out. Names are without `althing_`.

type Section = readonly [title: string, names: RegExp, introduction?: string]

/** A metric belongs to the first section that matches it. */
export const metricSections: readonly Section[] = [
  ['Node health', /^(ready|findings|info)$/],
  [
    'Consensus metrics',
    /^(raft|leader)_/,
    'These describe the log of group 1. If `commit - applied` grows, the node is too slow. If `last - persisted` grows, its disk is.',
  ],
  [
    'Operation metrics',
    /^operation_/,
    "These count block methods, such as `althing.locks.acquire`, in the node's process. Durations include waiting. The leader also counts `repair`, `decommission`, `spread`, `balance` and `encode` as operations of `blobs`.",
  ],
  [
    'Application metrics',
    /^(app|telemetry)_/,
    'Applications with [tracing](../guides/tracing.md) count all their work, before sampling. Each node or console reports the part that it received, so sum over nodes. `outcome` is `succeeded` or `failed`.',
  ],
  ['Member and group metrics', /^(member(?!_blob)|peer_|group|may_lead|draining)/],
  [
    'Store metrics',
    /^(store_|reads_|writes_|clients|watch|rate_)/,
    "The `store_` metrics describe this node's replica of group 1. Reads and writes cover all groups.",
  ],
  ['HTTP, etcd and ZooKeeper API metrics', /^(http|door)_/, '`door` is `etcd` or `zookeeper`.'],
  ['Disk and process metrics', /^(disk|event_loop|process)_/],
  ['Safety metrics', /^(fencing|backup|replicas|certificate|access|audit)_/],
  ['Overload metrics', /^place_/, 'A `place` is a queue under admission control.'],
  ['Queue metrics', /^queue_/],
  ['Topic and stream metrics', /^(topic|stream)_/, '`stream` is the name of a stream job.'],
  [
    'Shard metrics',
    /^shard_/,
    '`member` is the node of a replica, whose counters restart with it. Conflicts, tombstones and hints apply to convergent stores.',
  ],
  [
    'File and blob metrics',
    /^(member_)?blob_/,
    'Each node reports the counters for its own disk, including repair and scrubbing. The leader reports the gauges.',
  ],
  [
    'Cache metrics',
    /^cache_/,
    'Counts are sums over the processes that have the cache open, so they fall when one exits.',
  ],
  ['Gateway metrics', /^gateway_/],
  ['Resilience metrics', /^policy_/, 'Counts are sums over the running instances.'],
  ['Other block metrics', /./],
]

export const metricNotes: Readonly<Record<string, string>> = {
  findings: 'If you alert on only one metric, use this one.',
  raft_role: 'Exactly one node should be `leader`.',
  raft_reads_total: 'A round serves many reads.',
  operation_bytes_total:
    'It covers `files` (`write`, `append`, and `fetch` for all reads) and repairs of `blobs`.',
  members: '`kind` is `voter` or `learner`.',
  may_lead: 'It is 0 while the node drains, or its disk is full or slow.',
  group_copies: '`kind` is `leading` or `following`.',
  door_requests_total: "`outcome` is `ok` or the protocol's error.",
  event_loop_delay_seconds: '`stat` is `mean`, `p50`, `p99` or `max`, over the last 10 to 20 seconds.',
  fencing_refused_timestamp_seconds: 'Only the leader of group 1 reports it.',
  backup_timestamp_seconds: 'Only complete backups count.',
  backup_bytes: 'It is absent until a backup is complete.',
  http_requests_total: '`route` is a pattern such as `/api/v1/kv/{key}`, or `console` for everything else.',
  queue_jobs: '`state` is `waiting`, `delayed`, `active`, `retrying` or `dead`.',
  queue_jobs_per_second: '`event` is `added`, `completed` or `failed`.',
  topic_partitions: '`state` is `all`, `silent` (missing from the sums) or `held` (for 5 seconds).',
  blob_pending_blocks: 'Work in progress counts too.',
  member_blob_state: '`state` is `up`, `full`, `silent`, `dead` or `leaving`.',
  member_blob_free_bytes: 'It is absent while the member does not answer.',
  member_blob_fill_ratio: 'It is absent while the member does not answer.',
  transactions: '`state` is `open`, `failing` or `parked`.',
  compute_tasks: '`state` is `waiting` or `running`.',
  compute_worker_alarm: 'Its measured use exceeds the alarm level.',
  cache_answers: '`from` is `process`, `shared` or `nowhere`.',
  gateway_replies_total: '`class` is `2xx` to `5xx`.',
  actor_hosts: '`actor` is the name of the kind.',
  policy_events:
    '`event` is `calls`, `failures` (of attempts, including `timeouts`), `retries`, `fallbacks` or `refused`.',
  policy_instances: '`state` is `all`, `open` or `alone`.',
}

/** Labels of the metrics that are in no `MetricTable`. A scrape shows them only after their first event. */
export const meteredKeys = [
  'app_request_seconds{service,route}',
  'app_requests_total{service,route,outcome}',
  'app_job_seconds{service,queue}',
  'app_jobs_total{service,queue,outcome}',
  'app_workflow_seconds{service,workflow}',
  'app_workflows_total{service,workflow,outcome}',
  'app_actor_call_seconds{service,method}',
  'app_actor_calls_total{service,method,outcome}',
  'telemetry_dropped_total{signal}',
  'operation_seconds{block,operation}',
  'operation_failures_total{block,operation,code}',
  'operation_bytes_total{block,operation}',
  'door_requests_total{door,method,outcome}',
  'door_request_seconds{door,method}',
  'door_refused_total{door}',
  'http_requests_total{route,method,status}',
  'http_request_seconds{route,method}',
  'gateway_reply_seconds{service}',
]
