import { type AlthingError, open } from 'althing'
import { describe, expect, onTestFinished, test } from 'vitest'
import { wholeNumber } from '../../../src/core/contracts/whole-number.ts'
import { bouncerUnavailable, PgBouncer } from '../../engines/servers/pg-bouncer.ts'
import { postgresUnavailable, query, urlAt } from '../../engines/servers/postgres-server.ts'
import { porcupineVerdict, withStaleRead } from '../../soak/hosts/porcupine.ts'
import { built, Child, fixture, killAllChildren } from '../support/child.ts'
import { eventually, Hopeless, pause } from '../support/eventually.ts'
import { cachedRelease } from '../support/previous-release.ts'
import { openLottery, type RunReport } from './lottery.ts'
import { ReplicatedPostgres } from './replicated-postgres.ts'
import { facts, loadRelease, openBlocks, registers, type Report, sources, streams } from './reports.ts'

const release = await cachedRelease()
const current = built('src/index.js')
const faultCount = wholeNumber(
  'ALTHING_STANDBY_FAULTS',
  Number(process.env['ALTHING_STANDBY_FAULTS'] ?? 50),
  1,
)

interface Fault {
  readonly kind: 'crash' | 'failOver'
  /** For how long the flush is slow, or replication is held. */
  readonly forMs: number
  /** Meanwhile, two processes are killed. Two of this version join. */
  readonly joining?: 'old' | 'current'
}

/** Each series starts with a new database. Calls give up on a statement after 2.5 s, and the server does after 10 s. */
const series: readonly Fault[] = [
  { kind: 'failOver', forMs: 1_000 },
  { kind: 'crash', forMs: 500 },
  { kind: 'failOver', forMs: 12_000 },
  { kind: 'failOver', forMs: 4_000, joining: 'old' },
  { kind: 'crash', forMs: 500 },
  { kind: 'failOver', forMs: 1_000 },
  { kind: 'crash', forMs: 2_000, joining: 'old' },
  { kind: 'failOver', forMs: 12_000 },
  { kind: 'failOver', forMs: 2_000, joining: 'current' },
  { kind: 'crash', forMs: 500 },
]

const reportsOf = (child: Child, from = 0): Report[] =>
  child.lines.slice(from).map((line) => JSON.parse(line) as Report)
const factsOf = (child: Child, wanted: Report['source']) =>
  reportsOf(child).flatMap(({ source, fact }) => (source === wanted ? [fact] : []))

/** The clients have loaded their code, and connect at `go`. */
async function prepare([entry, url]: readonly [string, string], writers: number): Promise<Child[]> {
  const roles = ['observer', ...Array<string>(writers).fill('writer')]
  const clients = roles.map((role) => Child.script(fixture('standby-client'), [entry, url, role]))
  await Promise.all(clients.map((client) => client.event({})))
  return clients
}

function go(clients: readonly Child[]): void {
  for (const client of clients) client.say('go')
}

/** Waits until each client has heard of a change, and each kind of call has succeeded. */
async function progress(clients: readonly Child[]): Promise<void> {
  const from = clients.map(({ lines }) => lines.length)
  await eventually('the clients make progress', () => {
    for (const { isRunning, errors } of clients) if (!isRunning) throw new Hopeless(errors.slice(-4_000))
    const seen = clients.map((client, i) => reportsOf(client, from[i]).map(({ source }) => source))
    expect(sources.filter((source) => !seen.flat().includes(source))).toEqual([])
    return seen.every((each) => each.includes('watch'))
  })
}

/** The facts that have survived. Those of the store are in the order of their revisions. */
async function survivingFacts(url: string): Promise<string[]> {
  const open = await loadRelease(current)
  await using althing = await open(url)
  const { topic, events } = openBlocks(althing)
  const found: string[] = []
  const { revision } = await althing.raw.txn({ then: [{ op: 'put', key: 'end', value: new Uint8Array() }] })
  for await (const batch of althing.raw.watch({ key: '\0', end: null, fromRevision: 1 })) {
    expect(batch.kind, 'the history is whole').not.toBe('resync')
    if (batch.kind !== 'events') continue
    for (const { kv } of batch.events.filter((event) => event.type === 'put'))
      found.push(kv.key.startsWith(registers.key) ? facts.put(kv) : facts.token(kv.key, kv.createRevision))
    if (batch.revision >= revision) break
  }
  for await (const message of topic.read({ until: 'end' })) found.push(facts.message(message))
  for (const stream of streams)
    for await (const event of events.read(stream)) found.push(facts.event(stream, event))
  return found
}

async function audit(url: string, clients: readonly Child[]): Promise<string> {
  const reports = clients.flatMap((client) => reportsOf(client))
  const history = [
    ...new Map(
      reports.flatMap(({ operation }) => (operation ? [[operation.process, operation]] : [])),
    ).values(),
  ]
  expect.soft(porcupineVerdict(history)).toBe('Ok')
  const quiet = history.filter(({ op, outcome }) => op === 'write' && outcome === 'ok')
  expect(porcupineVerdict(withStaleRead(quiet))).toBe('Illegal')

  const surviving = new Set(await survivingFacts(url))
  const takenBack = clients.flatMap((client, i) =>
    reportsOf(client).flatMap(({ source, fact }) =>
      fact === undefined || surviving.has(fact) ? [] : `client ${i}, ${source}: ${fact}`,
    ),
  )
  expect([...new Set(takenBack)]).toEqual([])
  const changes = [...surviving].filter((fact) => fact.startsWith(registers.key))
  for (const watched of clients.map((client) => factsOf(client, 'watch')))
    expect(watched).toEqual(changes.slice(0, watched.length))
  const tokens = clients.flatMap((client) => factsOf(client, 'token'))
  expect(new Set(tokens).size).toBe(tokens.length)
  return `${history.length} operations, ${reports.filter(({ fact }) => fact).length} observations, ${tokens.length} tokens`
}

/** Lets every run end, and then looks for what a client was told and is no longer true. */
async function auditRuns(url: string, clients: readonly Child[]): Promise<string> {
  const told = clients.flatMap((client) => runReportsOf(client))
  await using althing = await open(url, { timeout: '2m' })
  const lottery = openLottery(althing)
  const check = async (id: string): Promise<string[]> => {
    if ((await lottery.status(id)) === undefined) return [`${id} is gone`]
    await lottery.signal(id, 'go', 'from the audit').catch((error: AlthingError) => {
      if (error.code !== 'conflict') throw error
    })
    const [drawn, signal] = await lottery.result(id)
    const truth = { start: id, signal, state: drawn, result: `${drawn} ${signal}` }
    return told
      .filter((each) => each.id === id && each.value !== truth[each.source])
      .map(({ source, value }) => `${id}: ${source} was ${value}, and is ${truth[source]}`)
  }
  const ids = [...new Set(told.map(({ id }) => id))]
  expect((await Promise.all(ids.map(check))).flat()).toEqual([])
  expect((await query(url, 'select from althing.workflow_runs')).length).toBeGreaterThanOrEqual(ids.length)
  return `${ids.length} runs, ${told.length} observations`
}

const runReportsOf = (child: Child, from = 0): RunReport[] =>
  child.lines.slice(from).map((line) => JSON.parse(line) as RunReport)

const pooling = 'pool_mode = transaction\ndefault_pool_size = 60\nserver_login_retry = 1'
const routes = ['directly', 'behind PgBouncer', 'through a list of hosts']

describe.skipIf(postgresUnavailable() ?? bouncerUnavailable()).each(routes)(
  'eight processes use a PostgreSQL with a synchronous standby %s',
  (route) => {
    const numbers = Array.from({ length: Math.ceil(faultCount / series.length) }, (_, i) => i)

    test.for(numbers)(
      'no crash or promotion takes back what one has seen: series %i',
      async (number, { skip, annotate }) => {
        if ('missing' in release) return skip(release.missing)
        const postgres = await ReplicatedPostgres.start()
        onTestFinished(() => postgres.stop())
        const bouncer = route === 'behind PgBouncer' ? await PgBouncer.start(postgres, pooling) : undefined
        onTestFinished(() => killAllChildren().then(() => bouncer?.stop()))
        const url = bouncer?.url ?? urlAt(postgres.address)
        const routed = route === 'through a list of hosts' ? urlAt(postgres.hostList) : url
        const routeOf = { old: [release.entry, routed], current: [current, routed] } as const

        // In every second series, the old version creates the schema.
        const steady = await prepare(routeOf.current, 5)
        let changing = await prepare(number % 2 === 0 ? routeOf.current : routeOf.old, 1)
        const all = [...steady, ...changing]
        go(changing)
        await progress(changing)
        go(steady)
        await progress(all)
        for (const { kind, forMs, joining } of series.slice(0, faultCount - number * series.length)) {
          const next = joining && (await prepare(routeOf[joining], 1))
          await postgres[kind](async () => {
            await pause(forMs / 4)
            if (next !== undefined) {
              await Promise.all(changing.map((client) => client.kill()))
              go((changing = next))
              all.push(...next)
            }
            await pause((forMs * 3) / 4)
          })
          await progress([...steady, ...changing])
        }
        await killAllChildren()
        await annotate(await audit(url, all))
      },
    )

    test('no crash or promotion takes back what a caller has seen of a run in the tables', async ({
      annotate,
    }) => {
      const postgres = await ReplicatedPostgres.start()
      onTestFinished(() => postgres.stop())
      const bouncer = route === 'behind PgBouncer' ? await PgBouncer.start(postgres, pooling) : undefined
      onTestFinished(() => killAllChildren().then(() => bouncer?.stop()))
      const url = bouncer?.url ?? urlAt(route === 'directly' ? postgres.address : postgres.hostList)
      await (await open(url, { timeout: '2m' })).close()
      const clients = ['worker', 'worker', 'caller'].map((role) =>
        Child.script(fixture('standby-workflows'), [url, role]),
      )
      const runsEnd = async (): Promise<void> => {
        const from = clients.map(({ lines }) => lines.length)
        await eventually('each client gets a result', () => {
          for (const { isRunning, errors } of clients)
            if (!isRunning) throw new Hopeless(errors.slice(-4_000))
          return clients.every((each, i) =>
            runReportsOf(each, from[i]).some(({ source }) => source === 'result'),
          )
        })
      }
      await runsEnd()
      for (const { kind, forMs } of series.slice(0, faultCount)) {
        await postgres[kind](() => pause(forMs))
        await runsEnd()
      }
      await annotate(await auditRuns(urlAt(postgres.address), clients))
    })
  },
)
