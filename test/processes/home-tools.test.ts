// Backup, restore, migrate, doctor and the HTTP API, on actors that are spread over several stores.
import { execFileSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Althing, open } from 'althing'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { reservePorts } from '../engines/servers/reserve-ports.ts'
import { Child, killAllChildren } from './support/child.ts'
import { NodeCluster, timeout, world } from './support/node-cluster.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

afterAll(() => killAllChildren().then(removeScratchFolders))

const ids = Array.from({ length: 16 }, (_, i) => `account-${i}`)
type Texts = Readonly<Record<string, string>>

const envOf = (url: string, homes: Texts): Texts => ({
  ALTHING_URL: url,
  ALTHING_HOMES: Object.entries(homes)
    .map((each) => each.join('='))
    .join(' '),
})

async function run(env: Texts, args: readonly string[], code = 0): Promise<string> {
  const child = Child.command(args, { env })
  const ended = await child.ending()
  const text = child.lines.join('\n') + child.errors
  expect(ended.code, text).toBe(code)
  return text
}

async function hostAccounts({ actors }: Althing) {
  const accounts = actors.open('accounts', {
    state: { sent: 0, received: 0 },
    partitions: 8,
    timeout: '1m',
    methods: {
      get: (self) => self.state,
      credit: (self) => self.set('received', self.state.received + 1),
      pay(self, to: string) {
        self.set('sent', self.state.sent + 1)
        self.tell(to, 'credit')
      },
    },
  })
  await accounts.host()
  return accounts
}

/** Each account keeps paying the next one during `work`, and has done so at least once before. */
async function underLoad(althing: Althing, homes: Texts, work: () => Promise<unknown>): Promise<void> {
  await using accounts = await hostAccounts(althing)
  await accounts.setHomes(Object.keys(homes))
  const pay = () =>
    Promise.all(ids.map((id, i) => accounts.call(id, 'pay', ids[(i + 1) % ids.length] as string)))
  await pay()
  const over = new AbortController()
  const keepPaying = async (): Promise<void> => {
    while (!over.signal.aborted) await pay().then(() => sleep(20))
  }
  await Promise.all([keepPaying(), work().finally(() => over.abort())])
}

async function expectEveryTellOnce(althing: Althing): Promise<void> {
  await using accounts = await hostAccounts(althing)
  const read = async () => {
    const [overview] = await althing.actors.overview()
    const states = await Promise.all(ids.map((id) => accounts.call(id, 'get')))
    const wrong = states.filter(
      ({ sent }, i) => sent === 0 || sent !== states[(i + 1) % ids.length]?.received,
    )
    return { tells: overview?.tells, wrong }
  }
  await expect.poll(read, { timeout: 60_000, interval: 250 }).toEqual({ tells: 0, wrong: [] })
}

test('homes that are groups are restored from one file, and HTTP callers keep their permissions', {
  tags: 'long',
}, async () => {
  const folder = scratchFolder('homes')
  const file = join(folder, 'all.bak')
  const homesOf = ({ url }: NodeCluster) =>
    Object.fromEntries([...'abcde'].map((name) => [name, `${url}/${name}`]))
  const old = await NodeCluster.start(1, { blocks: ['actors'], group: '*' })
  const { token } = old.access.root
  const operator = { ...old.operatorEnv, ALTHING_URL: old.url }
  for (const name of 'abcde') await run(operator, ['group', 'create', name, '--replicas', '1'])
  const reader = await old.access.addApplication({ blocks: ['actor-routing'] })
  const althing = await old.open({ homes: homesOf(old), timeout })
  await underLoad(althing, homesOf(old), () => run(operator, ['backup', file, '--all']))
  expect(await run(operator, ['backup', join(folder, 'part.bak'), '--group', 'default'])).toContain(
    "the home 'a' of the actor type",
  )
  await althing.close()
  await old.stop()

  await run({}, ['backup', 'verify', file])
  const ports = await reservePorts(2)
  await run({}, [
    'restore',
    file,
    '--data',
    folder,
    '--cluster-id',
    'new',
    '--members',
    `1=127.0.0.1:${ports[0]}`,
  ])
  const fresh = await NodeCluster.create(1, {
    cluster: 'new',
    folder,
    ports,
    reach: { world, credentials: { token } },
  })
  const env = { ...envOf(fresh.url, homesOf(fresh)), ALTHING_TOKEN: token }
  fresh.member(1).start({ env })
  await fresh.ready()
  await using restored = await fresh.open({ token, homes: homesOf(fresh), timeout })
  await expectEveryTellOnce(restored)

  const ask = (bearer: string, path: string, init: RequestInit = {}) =>
    fetch(`http://${fresh.member(1).http}/api/v1/actors/accounts/${path}`, {
      ...init,
      headers: { authorization: `Bearer ${bearer}`, 'content-type': 'application/json' },
    })
  const show = 'show?id=account-1'
  const destroy = { method: 'POST', body: JSON.stringify({ id: 'account-1' }) }
  const replies = [
    await ask(token, show),
    await ask(reader.token, show),
    await ask(reader.token, 'destroy', destroy),
    await ask(token, 'destroy', destroy),
  ]
  const bodies = await Promise.all(replies.map((reply) => reply.text()))
  expect(
    replies.map(({ status }) => status),
    bodies.join(),
  ).toEqual([200, 403, 403, 200])
  const doctor = Child.command(['doctor', '--json', '--data', folder], { env })
  await doctor.ending()
  expect(doctor.lines.join()).toContain("the home 'e' of the actor type 'accounts' serves 1 partition")
})

test('homes on PostgreSQL are backed up, restored, examined and migrated', { tags: 'long' }, async ({
  skip,
}) => {
  if (postgresUnavailable() !== undefined) skip(postgresUnavailable())
  const server = await PostgresServer.start()
  onTestFinished(() => server.stop())
  const folder = scratchFolder('homes')
  const database = async (name: string): Promise<string> => {
    await server.query(`create database ${name}`)
    return `postgres://postgres@${server.address}/${name}`
  }
  const create = async (era: string) => ({
    main: await database(`${era}_main`),
    a: await database(`${era}_a`),
    b: await database(`${era}_b`),
  })
  const { main, ...homes } = await create('old')
  const env = envOf(main, homes)
  await using althing = await open(main, { homes, timeout })
  await underLoad(althing, homes, async () => {
    await run(env, ['backup', join(folder, 'plain')])
    await run(env, [
      'backup',
      join(folder, 'exec'),
      '--exec',
      'pg_dump -Fc -n althing -f "$STORE_FILE" "$STORE_URL"',
    ])
  })
  expect(await run(env, ['backup', join(folder, 'failed'), '--exec', 'exit 7'], 1)).toContain('exit code 7')
  expect(await run(envOf(main, { a: homes.a }), ['backup', join(folder, 'failed')], 1)).toContain("home 'b'")
  expect(readdirSync(folder).sort()).toEqual(['exec', 'plain'])
  for (const era of ['plain', 'exec']) {
    const urls = await create(era)
    for (const [name, url] of Object.entries(urls))
      execFileSync('pg_restore', [`--dbname=${url}`, join(folder, era, `${name}.dump`)])
    await using restored = await open(urls.main, { homes: { a: urls.a, b: urls.b }, timeout })
    await expectEveryTellOnce(restored)
  }

  const findings = await run(envOf(main, { a: homes.a, b: homes.a }), ['doctor', '--json'], 1)
  expect(findings).toContain("the home 'a' of the actor type 'accounts' serves 4 partitions")
  expect(findings).toContain("the URL of the home 'b' leads to the home 'a'")

  const next = await create('next')
  expect(await run({}, ['migrate', main, next.main, '--cut-over', '--without-seal'])).toContain(
    "the home 'b' of the actor type",
  )
  await run({}, ['migrate', homes.a, next.a, '--cut-over', '--without-seal'])
  await using migrated = await open(next.main, { homes: { ...homes, a: next.a }, timeout })
  await underLoad(migrated, homes, async () => {})
  await expectEveryTellOnce(migrated)
})
