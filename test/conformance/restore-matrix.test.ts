// Runs every cell of the table in the manual. Payments 1 and 2 precede the copy, 3 follows it, and 4 and 5 follow the incident.
import { readFileSync } from 'node:fs'
import { open } from 'althing'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { Bank, type BankOptions, type Urls } from '../engines/restore/bank.ts'
import {
  bucketPart,
  type Incident,
  type Part,
  postgresPart,
  redisPart,
  type Undo,
} from '../engines/restore/incidents.ts'
import { KafkaServers } from '../engines/servers/kafka-servers.ts'
import { S3Server } from '../engines/servers/s3-server.ts'

type Role = keyof Urls

interface Column {
  readonly has: readonly Role[]
  readonly hits: readonly Role[]
  readonly isRedis?: true
  readonly listsHosts?: true
}

const rows: Record<string, Incident> = {
  'asynchronous failover': 'failover',
  'dump and restore': 'dump',
  'point-in-time recovery': 'recovery',
  'logical replication': 'replication',
  'clone from a dump': 'dump',
  'clone from a base backup': 'recovery',
  'dropped and created again': 'drop',
}
const [withHome, withKafka] = [
  ['store', 'home'],
  ['store', 'log', 'blobs'],
] as const
const columns: Record<string, Column> = {
  'PostgreSQL alone': { has: ['store'], hits: ['store'] },
  'main store, not its home': { has: withHome, hits: ['store'] },
  'only the home': { has: withHome, hits: ['home'] },
  'main store and home': { has: withHome, hits: withHome },
  'store, not Kafka and S3': { has: withKafka, hits: ['store'] },
  'only Kafka and S3': { has: withKafka, hits: ['log', 'blobs'] },
  'store, Kafka and S3': { has: withKafka, hits: withKafka },
  'Redis alone': { has: ['store'], hits: ['store'], isRedis: true },
}

const settings = { 'broker.session.timeout.ms': 9_000 }
let kafka: KafkaServers
let s3: S3Server
beforeAll(
  async () =>
    void ([kafka, s3] = await Promise.all([KafkaServers.start({ settings }), S3Server.startMinio()])),
)
afterAll(() => Promise.all([kafka?.stop(), s3?.stop()]))

function kafkaPart(name: string, isClone: boolean, undo: Undo): Part {
  const drop = async (): Promise<void> => {
    await using admin = await open('memory:', { log: kafka.url, timeout: '1m' })
    for (const topic of ['payments', 'events', 'in', 'out'])
      await admin.topics.open(`${name}-${topic}`).remove()
  }
  return {
    url: kafka.url,
    async prepare(incident) {
      if (isClone) {
        const copy = await KafkaServers.start({ settings, copyOf: kafka })
        undo(() => copy.stop())
        return async () => copy.url
      }
      const strike = incident === 'drop' ? drop : kafka.snapshot()
      return () => strike().then(() => kafka.url)
    },
  }
}

/** The payments that a block must have if it continues. */
function ledgerOf(incident: Incident, { has, hits }: Column, block: string): number[] {
  const leftIn = (role: Role) =>
    !hits.includes(has.includes(role) ? role : 'store') || incident === 'replication'
      ? [1, 2, 3]
      : incident === 'drop'
        ? []
        : [1, 2]
  // The store records what a failover has lost, so the running process registers its schedule again.
  if (block === 'cron' && incident === 'failover') return [1, 2, 3, 4, 5]
  if (block === 'groups') return [...new Set([...leftIn('store'), ...leftIn('log'), 4, 5])]
  // A new store starts a new job, which reads its topic from the start.
  const again = block === 'streams' && leftIn('store').length === 0 ? leftIn('log') : []
  return [...leftIn(block === 'actors' ? 'home' : block === 'streams' ? 'log' : 'store'), ...again, 4, 5]
}

async function outcomeOf(row: string, column: Column, name: string, undo: Undo): Promise<string> {
  const incident = rows[row] as Incident
  const [isLive, isClone] = [incident === 'failover', row.startsWith('clone')]
  const starts = {
    store: () => (column.isRedis ? redisPart(undo) : postgresPart(undo, column.listsHosts)),
    home: () => postgresPart(undo, column.listsHosts),
    log: async () => kafkaPart(name, isClone, undo),
    blobs: async () => bucketPart(s3, name),
  }
  const parts = new Map<Role, Part>()
  for (const role of column.has) parts.set(role, await starts[role]())
  const urls = { store: '', ...Object.fromEntries([...parts].map(([role, { url }]) => [role, url])) }
  const start = async (at: Urls, options?: Partial<BankOptions>): Promise<Bank> => {
    const started = await Bank.open(at, { name, ...options })
    undo(() => started.close())
    return started
  }
  let bank = await start(urls)
  await bank.pay(1, 2)
  expect(await bank.audit(() => [1, 2])).toEqual([])
  if (!isLive) await bank.close()
  const strikes = new Map<Role, () => Promise<string>>()
  for (const role of column.hits) strikes.set(role, await (parts.get(role) as Part).prepare(incident))
  // The original runs for two more minutes. A clone starts at once, which is harder to notice.
  for (const aheadMs of incident === 'recovery' && !isClone ? [120_000, 240_000] : []) {
    await using later = await start(urls, { aheadMs, only: ['actors', 'files', 'streams'] })
    await later.audit(() => [1, 2])
  }
  if (!isLive) bank = await start(urls)
  await bank.pay(3)
  expect(await bank.audit(() => [1, 2, 3])).toEqual([])
  let token = 0
  for (let i = 0; i < 50; i++) token = await bank.token()
  if (!isLive && !isClone) await bank.close()
  const moved: Record<string, string> = {}
  for (const [role, strike] of strikes) moved[role] = await strike()
  // On the original's store, the other blocks would rightly add to the original's ledger.
  const only = isClone && !column.hits.includes('store') ? ['actors'] : undefined
  const next = isLive ? bank : await start({ ...urls, ...moved }, { only })
  const hasNewToken = (await next.token()) > token
  await next.pay(4, 5)
  const stops = await next.audit((block) => ledgerOf(incident, column, block))
  if (isClone) {
    await bank.pay(6)
    expect(await bank.audit(() => [1, 2, 3, 6])).toEqual([])
  }
  if (next.hasPostponedCollection) stops.push('files')
  const words = stops.sort().join(', ').replace('events, files, groups, streams', 'topics, files')
  return (
    (stops.length === 0 ? 'continues' : `stops ${words}`) + (hasNewToken || isClone ? '' : '; tokens repeat')
  )
}

const page = readFileSync(new URL('../../docs/operations/restores.md', import.meta.url), 'utf8')
const table = page.split('\n').map((line) =>
  line
    .split('|')
    .slice(1, -1)
    .map((cell) => cell.trim()),
)

for (const [x, [title, column]] of Object.entries(columns).entries())
  for (const [y, row] of Object.keys(rows).entries()) {
    const at = table.find((cells) => cells.includes(row))?.indexOf(row) ?? -1
    const promised = table.find(([first]) => first === title)?.[at]
    if (promised === 'n/a' || promised === 'not detected') continue
    test(`${title}: ${row}`, async ({ onTestFinished }) => {
      expect(await outcomeOf(row, column, `bank${x}${y}`, onTestFinished)).toBe(promised)
    })
    if (column.isRedis || (x > 0 && rows[row] !== 'failover')) continue
    test(`${title}: ${row}, with a list of hosts`, async ({ onTestFinished }) => {
      expect(await outcomeOf(row, { ...column, listsHosts: true }, `list${x}${y}`, onTestFinished)).toBe(
        promised,
      )
    })
  }
