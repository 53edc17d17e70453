import { open } from 'althing'
import pg from 'pg'
import { openCounters } from '../actors/counter-actors.ts'
import { note } from '../actors/counters.ts'
import type { Operate } from '../load/closed-loop.ts'
import { type EventDriver, openEmmett, openOurEvents } from '../topics/event-stores.ts'
import { launchDbos, ourThreeSteps } from '../workflows/three-steps.ts'

const keyOf = (caller: number, turn: number): string => `${process.pid}.${caller}.${turn % 50}`

/** Each opens one process's client, with its defaults except for DBOS's larger pool. No two callers share a key or a stream. */
export const fleetSides = {
  async put(url) {
    const { store } = await open(url)
    return (caller, turn) => store.put(keyOf(caller, turn), note)
  },
  async actor(url) {
    const counters = openCounters(await open(url))
    await counters.host()
    return (caller, turn) => counters.call(keyOf(caller, turn), 'add')
  },
  workflow: async (url) => ourThreeSteps(await open(url)),
  async add(url) {
    const queue = (await open(url)).queues.open('jobs')
    return () => queue.add({ note })
  },
  async publish(url) {
    const topic = (await open(url)).topics.open('messages', { partitions: 1 })
    return (caller, turn) => topic.publish(note, { key: keyOf(caller, turn) })
  },
  append: async (url) => appending(await openOurEvents(url)),

  'SQL upsert': (url) =>
    inserting(url, 'key text primary key, value text', 'on conflict (key) do update set value = $2'),
  'SQL insert': (url) => inserting(url, 'key text, value text, id bigserial primary key'),
  DBOS: async (url) =>
    (await launchDbos(url, { executorID: String(process.pid), runAdminServer: false })).run,
  async 'pg-boss'(url) {
    const { PgBoss } = await import('pg-boss')
    const boss = await new PgBoss(url).start()
    await boss.createQueue('jobs')
    return () => boss.send('jobs', { note })
  },
  Emmett: async (url) => appending(openEmmett(url)),
} satisfies Record<string, (url: string) => Promise<Operate>>

export type FleetSide = keyof typeof fleetSides

async function inserting(url: string, columns: string, onConflict = ''): Promise<Operate> {
  const pool = new pg.Pool({ connectionString: url })
  await pool.query(`create table if not exists items (${columns})`)
  const text = `insert into items values ($1, $2) ${onConflict}`
  return (caller, turn) => pool.query({ name: 'insert', text, values: [keyOf(caller, turn), note] })
}

function appending(driver: EventDriver): Operate {
  const versions: number[] = []
  return async (caller) => {
    versions[caller] = await driver.append(`account-${process.pid}.${caller}`, versions[caller] ?? 0)
  }
}
