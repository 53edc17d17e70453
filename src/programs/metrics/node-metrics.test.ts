import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { describe, expect, test } from 'vitest'
import { gatewayMetrics } from '../../blocks/gateway/server/gateway-metrics.ts'
import type { OperationsStatus } from '../../cluster/operating/operations-status.ts'
import { NodeMetrics } from './node-metrics.ts'
import type { NodeGauges } from './cluster-metrics.ts'
import type { BlockGauges } from '../../server/metrics/block-metrics.ts'
import { loadBlockMetrics } from '../load-plugins.ts'

const textOf = (path: string): string =>
  readFileSync(fileURLToPath(new URL(`../../../docs/${path}`, import.meta.url)), 'utf8')

const operations: OperationsStatus = {
  store: { bytes: 100, historyBytes: 40, quotaBytes: 1_000, state: 'ok' },
  crowded: [],
  leaderless: ['orders'],
  activity: { reads: 7, writes: 3 },
  leadership: { changesTotal: 0, changesLastHour: 0, forMs: 1_500 },
  disk: { freeBytes: 5_000, isLow: false },
  watchers: { setAside: 1, setAsideTotal: 4, resyncsTotal: 2 },
  isEligible: true,
  hindrances: [],
  rateLimitedTotal: 9,
  access: { isEnabled: true },
  lastBackup: { atMs: 60_000, revision: 5, bytes: 77 },
  replicaChecks: [{ group: 1, faulty: [], name: 'default', atMs: 30_000, isSound: true }],
}

const node: NodeGauges = {
  role: 'leader',
  term: 4,
  leader: 1,
  commitIndex: 9,
  appliedIndex: 9,
  lastIndex: 9,
  firstIndex: 1,
  persistedIndex: 9,
  revision: 5,
  compactRevision: 0,
  keys: 3,
  leases: 0,
  watchers: 1,
  clients: 2,
  isReady: true,
  members: [
    { id: 1, address: 'n1:1', isVoter: true, isConnected: true, matchIndex: 9 },
    { id: 2, address: 'n2:1', isVoter: false, isConnected: true, matchIndex: 4 },
  ],
  groups: { copies: 3, leading: 1 },
  operations,
  vitals: { certificates: [{ file: 'node.pem', endsWallMs: 90_000 }] },
}

const blocks = await loadBlockMetrics()

/** Gives each table the source that is named like the first word of its metrics. */
function gaugesOf(sources: Readonly<Record<string, unknown>>): BlockGauges {
  return new Map(blocks.map(({ table }) => [table, sources[Object.keys(table)[0]?.split(/[_{]/)[0] ?? '']]))
}

interface Bed {
  readonly metrics: NodeMetrics
  now: NodeGauges
  asked: number
}

function bedOf(now: NodeGauges): Bed {
  const bed: Bed = {
    now,
    asked: 0,
    metrics: new NodeMetrics({
      labels: {},
      version: '1.0.0',
      gauges: () => {
        bed.asked++
        return bed.now
      },
      findings: () => [
        { check: 'clock', severity: 'ok' },
        { check: 'disk', severity: 'problem' },
        { check: 'disk', severity: 'problem' },
      ],
      loopDelay: () => ({ meanMs: 1, p50Ms: 1, p99Ms: 2, maxMs: 3 }),
    }),
  }
  bed.metrics.addBlocks(blocks)
  return bed
}

async function samplesOf({ metrics }: Bed): Promise<Map<string, number>> {
  const { text } = await metrics.text()
  const lines = text.split('\n').filter((line) => line !== '' && !line.startsWith('#'))
  return new Map(lines.map((line) => [line.slice(0, line.lastIndexOf(' ')), Number(line.split(' ').at(-1))]))
}

/** Those of nodes and gateways, without what a histogram makes of its name. */
async function allNames(): Promise<string[]> {
  const ofGateways = gatewayMetrics(
    () => [],
    () => 0,
  )
  const text = (await bedOf(node).metrics.text()).text + (await ofGateways.metrics())
  return [...text.matchAll(/^# TYPE (\w+) /gm)].map(([, name]) => name as string).toSorted()
}

describe('the metrics of a node', () => {
  test('say how members, groups, room, backups, copies and findings are', async () => {
    const samples = await samplesOf(bedOf(node))
    expect(
      Object.fromEntries([...samples].filter(([name]) => !/process|bucket|raft_/.test(name))),
    ).toMatchObject({
      'althing_members{kind="voter"}': 1,
      'althing_members{kind="learner"}': 1,
      'althing_group_copies{kind="leading"}': 1,
      'althing_group_copies{kind="following"}': 2,
      althing_groups_leaderless: 1,
      althing_store_bytes: 100,
      althing_store_quota_bytes: 1_000,
      althing_disk_free_bytes: 5_000,
      althing_disk_low: 0,
      althing_watchers_set_aside: 1,
      althing_watchers_set_aside_total: 4,
      althing_reads_total: 7,
      althing_writes_total: 3,
      althing_rate_limited_total: 9,
      althing_leader_stable_seconds: 1.5,
      althing_backup_timestamp_seconds: 60,
      'althing_replicas_checked_timestamp_seconds{group="default"}': 30,
      'althing_certificate_end_timestamp_seconds{file="node.pem"}': 90,
      'althing_findings{severity="problem",check="disk"}': 2,
    })
    expect([...samples.keys()].some((name) => name.includes('check="clock"'))).toBe(false)
  })

  test('tell of the queues, caches and policies that are given, and forget them when they are gone', async () => {
    const { metrics } = bedOf(node)
    const counts = { waiting: 4, delayed: 0, active: 1, retrying: 0, dead: 2, workers: 3 }
    const queue = { name: 'mails', ...counts, isPaused: true, dueSinceMs: 5_000, perSecond: { added: 0.5 } }
    const cache = {
      ...{ name: 'users', processes: 2, entries: 10, hits: 7, sharedHits: 2, misses: 1 },
      ...{ staleHits: 1, loads: 3, loadsFailed: 1, stalenessMsMax: 1_500 },
    }
    const policy = {
      ...{ name: 'orders', instances: 3, open: 2, alone: ['shop'], calls: 9, failures: 4 },
      ...{ timeouts: 1, retries: 2, fallbacks: 0, refused: 5 },
    }
    const { text } = await metrics.text(
      gaugesOf({
        budget: [
          {
            name: 'model',
            limit: { tokens: 90 },
            tokens: 70,
            waiting: 3,
            keys: [{ key: 'ada', tokens: 50 }],
          },
        ],
        compute: {
          tenants: [{ name: 'a', running: 1, waiting: 4 }],
          workers: [{ id: 'w', alarms: ['disk'] }],
          services: [{ name: 'web', running: 1, wanted: 3 }],
        },
        transactions: [{ name: 'order', open: 3, failing: 0, parked: 1 }],
        queue: [queue],
        cache: [cache],
        policy: [policy],
        sessions: [{ name: 'chat', sessions: 3 }],
      }),
    )
    for (const line of [
      'althing_queue_jobs{queue="mails",state="dead"} 2',
      'althing_cache_answers{cache="users",from="process"} 7',
      'althing_cache_loads_failed{cache="users"} 1',
      'althing_cache_staleness_seconds_max{cache="users"} 1.5',
      'althing_queue_workers{queue="mails"} 3',
      'althing_policy_events{policy="orders",event="refused"} 5',
      'althing_budget_tokens{budget="model",kind="used"} 70',
      'althing_budget_waiting{budget="model"} 3',
      'althing_budget_key_tokens{budget="model",key="ada"} 50',
      'althing_compute_tasks{tenant="a",state="waiting"} 4',
      'althing_compute_worker_alarm{worker="w",resource="disk"} 1',
      'althing_compute_instances_missing{service="web"} 2',
      'althing_transactions{name="order",state="parked"} 1',
      'althing_sessions{name="chat"} 3',
      'althing_policy_instances{policy="orders",state="alone"} 1',
      'althing_queue_paused{queue="mails"} 1',
      'althing_queue_due_timestamp_seconds{queue="mails"} 5',
      'althing_queue_jobs_per_second{queue="mails",event="added"} 0.5',
    ])
      expect(text).toContain(`${line}\n`)
    expect((await metrics.text()).text).not.toContain('mails')
  })

  test('keep a label within its quotes, whatever stands in the name of a file or of a group', async () => {
    const odd = 'a"} 1\nforged{x="\\'
    const check = { group: 1, faulty: [], name: odd, atMs: 30_000, isSound: true }
    const { metrics } = bedOf({
      ...node,
      operations: { ...operations, replicaChecks: [check] },
      vitals: { certificates: [{ file: odd, endsWallMs: 1 }] },
    })
    const { text } = await metrics.text()
    const sample = /^\w+(\{\w+="([^"\\\n]|\\["\\n])*"(,\w+="([^"\\\n]|\\["\\n])*")*\})? \S+$/
    expect(text.split('\n').filter((line) => !/^($|#)/.test(line) && !sample.test(line))).toEqual([])
    expect(text).toContain('"a\\"} 1\\nforged{x=\\"\\\\"')
  })

  test('leave out what is not known, rather than say 0', async () => {
    const { lastBackup: _, ...rest } = operations
    const samples = await samplesOf(bedOf({ ...node, operations: { ...rest, disk: { isLow: false } } }))
    expect([...samples.keys()].filter((name) => /backup|disk_free/.test(name))).toEqual([])
  })

  test('never count down, though a group takes its counts along when it goes', async () => {
    const bed = bedOf(node)
    await bed.metrics.text()
    bed.now = { ...node, operations: { ...operations, activity: { reads: 2, writes: 0 } } }
    expect((await samplesOf(bed)).get('althing_reads_total')).toBe(7)
    bed.now = { ...node, operations: { ...operations, activity: { reads: 5, writes: 0 } } }
    expect((await samplesOf(bed)).get('althing_reads_total')).toBe(10)
  })

  // prometheus/client_python#875
  test('forget a member that was removed', async () => {
    const bed = bedOf(node)
    expect((await bed.metrics.text()).text).toContain('peer="2"')
    bed.now = { ...node, members: node.members.slice(0, 1) }
    expect([...(await samplesOf(bed)).keys()].filter((name) => name.includes('peer="2"'))).toEqual([])
  })

  test('look at the node once for each scrape', async () => {
    const bed = bedOf(node)
    await bed.metrics.text()
    expect(bed.asked).toBe(1)
  })

  test('include every one that the alerts of the examples name, and each alert says what to do', async () => {
    const rules = textOf('examples/alerts.yml')
    const named = new Set([...rules.matchAll(/\balthing_\w+/g)].map(([name]) => name.replace(/_bucket$/, '')))
    const known = await allNames()
    expect([...named].filter((name) => !known.includes(name))).toEqual([])
    const alerts = rules.split(/^ {6}- alert: /m).slice(1)
    expect(alerts.length).toBeGreaterThan(15)
    for (const alert of alerts) {
      expect(alert).toMatch(/expr: .+/)
      expect(alert).toMatch(/severity: (page|ticket)/)
      expect(alert).toMatch(/summary: '.+'/)
      expect(alert).toMatch(/description: '.{20,}'/)
    }
  })
})
