// The console, a scrape and the start of a process, among 10,000 and then a million actors, waiting workflows and jobs.
import { type Althing, open } from 'althing'
import { serveConsole } from 'althing/console'
import type pg from 'pg'
import { expect, onTestFinished, test } from 'vitest'
import { type MeteredServer, meteredPostgres, workOf } from './metered-servers.ts'

const sizes = [10_000, 1_000_000] as const

/** The requests of the console's pages, below `/api/v1/`. */
const pages = {
  overview: ['queues', 'workflows?quick=true&limit=0', 'alerts'],
  keys: ['kv?limit=100&keysOnly=true'],
  'later keys': ['kv?limit=100&keysOnly=true&from=/actors/users/profile/ada5&skipCount=true'],
  actors: ['actors', 'actors/users/ids', 'actors/users/show?id=ada', 'actors/users/dead'],
  workflows: ['workflows?quick=true'],
  'workflow search': ['workflows/search?name=approval'],
  workflow: ['workflows/approval/w/history?last=100'],
  queue: ['queues', 'queues/mail/jobs', 'queues/mail/jobs?state=waiting', 'queues/mail/jobs/j5000'],
  others: [
    'caches?quick=true',
    'compute?quick=true',
    'config',
    'cron?limit=101',
    'files',
    'files/usage?limit=1000',
    'resilience',
    'sessions',
    'streams/jobs',
    'topics',
    'versions',
  ],
  scrape: ['../../metrics'],
}

const users = ({ actors }: Althing) =>
  actors.open('users', {
    state: { profile: '' },
    methods: { save: (self, text: string) => self.set('profile', text) },
  })
const approval = ({ workflows }: Althing) =>
  workflows.open('approval', (saga) => saga.waitFor('approved', { timeout: '30d' }))

/** Each ends with its first piece of work. */
const starts: Record<string, (althing: Althing) => Promise<unknown>> = {
  'actor host': async (althing) => {
    const actors = users(althing)
    await actors.host({ listen: '127.0.0.1:0' })
    await actors.call('ada', 'save', 'x')
  },
  'queue worker': ({ queues }) =>
    new Promise((resolve) => {
      const worker = queues.open('mail').process((): void => resolve(worker.drain()), { concurrency: 1 })
    }),
  'workflow worker': async (althing) => {
    const [workflow, id] = [approval(althing), crypto.randomUUID()]
    await workflow.start(null, { id })
    await workflow.signal(id, 'approved', true)
    await workflow.result(id)
  },
}

async function storeOriginals(url: string, admin: pg.Client): Promise<void> {
  const althing = await open(url)
  await starts['actor host']!(althing)
  const workflow = approval(althing)
  await workflow.start(null, { id: 'w' })
  await expect.poll(async () => (await workflow.status('w')).openSteps).toHaveLength(1)
  await althing.queues.open('mail').add('x', { id: 'j' })
  await althing.close()
  // Without an ended run, the table of steps would be empty and cost no buffer, but only at the first size.
  await using worker = await open(url)
  await starts['workflow worker']!(worker)
  await admin.query('create table originals as select * from althing.jobs')
}

/** Copies the actor, the workflow with its timer, and the job. */
async function copyOriginals(admin: pg.Client, from: number, to: number): Promise<void> {
  const copies = `generate_series(${from + 1}, ${to}) n`
  await admin.query(`set search_path = althing, public;
    insert into keys select key || convert_to(n::text, 'UTF8'), value, create_revision, mod_revision, version, lease
    from keys, ${copies} where key = '/actors/users/profile/ada';
    insert into runs (name, id, run, state, started_ms, last_signal, input, head, pending, bytes, stamp)
    select name, id || n, gen_random_uuid(), state, started_ms, last_signal, input, head, pending, bytes, stamp
    from runs, ${copies} where name = 'approval' and id = 'w';
    insert into jobs select line, rank, q.tick + n, q.tick + n, version, at_ms, delivery, unique_until_ms, attempts, priority,
      state, when_due, is_starting, o.name || n, lane, worker, note, body
    from originals o join job_queues q on q.number = o.line / 16, ${copies} where not has_ended(state);
    update job_queues q set tick = tick + ${to + 1},
      counts = array(select (select count(*) from jobs where line = line_of(q.number, s)) from generate_series(1, 8) s)`)
  await admin.query('vacuum analyze')
}

async function measure(server: MeteredServer, size: number): Promise<Record<string, number>> {
  const althing = await open(server.url, { timeout: '1m' })
  const { url } = await serveConsole({ althing, listen: '127.0.0.1:0', alerts: false })
  const get = async (path: string) => {
    const response = await fetch(`${url}api/v1/${path}`)
    expect.soft(response.status, path).toBe(200)
    return await response.text()
  }
  const costs: Record<string, number> = {}
  // The console reuses these answers, so only the first request counts.
  for (const path of ['doctor', 'snapshot']) costs[path] = await workOf(server, () => get(path), 1)
  console.log(
    `the first scrape among ${size}: ${await workOf(server, () => get('../../metrics'), 1)} buffers`,
  )
  for (const [page, paths] of Object.entries(pages))
    costs[page] = await workOf(server, async () => {
      for (const path of paths) await get(path)
    })
  expect(await get('../../metrics')).toContain(`{name="approval",state="open"} ${size}\n`)
  await althing.close()
  for (const [name, start] of Object.entries(starts))
    costs[name] = await workOf(
      server,
      async () => {
        const started = await open(server.url, { timeout: '1m' })
        await start(started).finally(() => started.close())
      },
      1,
    )
  return costs
}

test('100 times the data takes at most three times the buffers', { tags: 'long' }, async () => {
  const server = await meteredPostgres()
  onTestFinished(() => server.stop())
  await storeOriginals(server.url, server.admin)
  await copyOriginals(server.admin, 1, sizes[0])
  const small = await measure(server, sizes[0])
  await copyOriginals(server.admin, ...sizes)
  const large = await measure(server, sizes[1])
  console.log(
    Object.keys(small)
      .map((name) => `${name}: ${small[name]} and ${large[name]} buffers`)
      .join('\n'),
  )
  expect(Object.keys(small).filter((name) => large[name]! > 3 * small[name]!)).toEqual([])
})
