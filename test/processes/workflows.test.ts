import { spawnSync } from 'node:child_process'
import { open } from 'althing'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { openAtLevel1 } from '../compatibility/format-level.test-support.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { Child, fixture, killAllChildren } from './support/child.ts'
import { eventually } from './support/eventually.ts'
import { RedisServer } from '../engines/servers/redis-server.ts'
import { NodeCluster } from './support/node-cluster.ts'

afterAll(killAllChildren)

const openNew = (url: string) => open(url, { timeout: '1m' })

test.skipIf(postgresUnavailable() !== undefined).each([
  ['keys', openAtLevel1],
  ['tables', openNew],
] as const)(
  'the examples survive SIGKILL, a release that does not fit, and a patched one, in %s',
  async (_, openStore) => {
    const server = await PostgresServer.start()
    onTestFinished(() => server.stop())
    await using althing = await openStore(server.url)
    const { transactions, store } = althing
    const count = async (prefix: string) => (await store.list(prefix, { limit: 1 })).count
    const deploy = (release: string) => Child.script(fixture('workflow-worker'), [server.url, release])
    const subscription = transactions.open('subscription')
    const leave = transactions.open('leave')
    const payroll = transactions.open('payroll')

    const first = deploy('first')
    await subscription.start(1, { id: 'ada' })
    await leave.start('a week off', { id: '7' })
    await eventually('the second month', async () => (await count('charges/')) >= 2)
    await payroll.start(1_000, { id: 'june' })
    await eventually('some payments', async () => (await count('balances/')) >= 50)
    await first.kill()
    expect(await count('balances/')).toBeLessThan(1_000)

    const unguarded = deploy('unguarded')
    const parked = await eventually('the mismatch', async () => (await leave.status('7')).parked)
    expect(parked).toContain('step "ask", but the code asks for "audit"')
    await unguarded.kill()

    deploy('patched')
    await eventually('a reminder', async () => (await count('mails/')) >= 2)
    await leave.signal('7', 'decision', true)
    expect(await payroll.result('june')).toBe(100_000)
    await eventually('a month on the new code', () => store.get('audits/ada'))
    await subscription.signal('ada', 'cancel')
    expect(await leave.result('7')).toBe(true)
    expect(await subscription.result('ada')).toBe(await count('charges/'))
    const { items } = await store.list('balances/', { limit: 2_000 })
    expect(items.map(({ value }) => value)).toEqual(Array.from({ length: 1_000 }, () => 100))
    expect([await store.get('audits/7'), await store.get('audits/june')]).toEqual([undefined, undefined])
  },
)

test.for([
  ['PostgreSQL', PostgresServer, openAtLevel1],
  ["PostgreSQL's tables", PostgresServer, openNew],
  ['Redis', RedisServer, openNew],
] as const)("a key's limit holds through SIGKILL on %s", { tags: 'long' }, async ([, Server, openStore]) => {
  const server = await Server.start()
  onTestFinished(() => server.stop())
  await using althing = await openStore(server.url)
  const deploy = () => Child.script(fixture('keyed-workflow-worker'), [server.url])
  const turn = althing.workflows.open('turn')
  const hasBegun = async (id: number) => (await turn.status(`${id}`)).isQueued === false
  for (let id = 0; id < 6; id++) await turn.start(null, { id: `${id}`, key: 'ada' })
  let worker = deploy()
  for (let id = 0; id < 4; id++) {
    await eventually('two runs in progress', async () => (await hasBegun(id)) && (await hasBegun(id + 1)))
    expect(await hasBegun(id + 2)).toBe(false)
    if (id === 0) worker = await worker.kill().then(deploy)
    await turn.signal(`${id}`, 'go')
  }
  await worker.kill()
})

test('the command and HTTP start a run, for those who may write workflows', async () => {
  const cluster = await NodeCluster.start(1, { blocks: ['workflows'] })
  onTestFinished(() => cluster.stop())
  await using althing = await cluster.open({ timeout: '1m' })
  const order = althing.workflows.open('order', async (_, input) => input)
  const start = async (env: typeof cluster.env, ...args: string[]) => {
    const child = Child.command(['workflows', 'start', 'order', ...args, '--url', cluster.url], { env })
    return [(await child.ending()).code, ...child.lines]
  }
  const later = [
    '--id',
    '7',
    '--at',
    '2999-01-01T00:00:00Z',
    '--priority',
    '3',
    '--key',
    'ada',
    '--tags',
    'a',
  ]
  expect(await start(cluster.env, ...later, '--timeout', '1h', '--keep-for', '1d')).toEqual([
    0,
    'started order 7',
  ])
  expect(await order.status('7')).toMatchObject({
    dueMs: Date.UTC(2999, 0),
    priority: 3,
    key: 'ada',
    tags: ['a'],
  })

  const [own, other] = [
    await cluster.access.addApplication({ blocks: ['workflows'] }),
    await cluster.access.addApplication({ blocks: ['cron'] }),
  ]
  const post = async (token: string, body: object) => {
    const reply = await fetch(`${cluster.member(1).consoleUrl}api/v1/workflows/order/start`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', authorization: `Bearer ${token}` },
      body: JSON.stringify(body),
    })
    return reply.ok ? await reply.json() : reply.status
  }
  expect(await post(other.token, { id: '8' })).toBe(403)
  for (const wrong of [{ input: '{' }, { at: 'soon' }, { at: '2999-01-01', delay: '1s' }, { priority: 2e9 }])
    expect(await post(own.token, { id: '8', ...wrong })).toBe(400)
  expect(await post(own.token, { id: '8', input: '{"sku":1}', delay: '10ms' })).toEqual({
    id: '8',
    isNew: true,
  })
  expect(await post(own.token, { id: '8' })).toEqual({ id: '8', isNew: false, existing: expect.any(String) })
  expect(await order.result('8')).toEqual({ sku: 1 })
})

test.for([
  ['PostgreSQL', PostgresServer, openAtLevel1],
  ["PostgreSQL's tables", PostgresServer, openNew],
  ['Redis', RedisServer, openNew],
] as const)(
  'a schedule and a delay go on through SIGKILL on %s',
  { tags: 'long' },
  async ([, Server, openStore]) => {
    const server = await Server.start()
    onTestFinished(() => server.stop())
    await using althing = await openStore(server.url)
    const deploy = () => Child.script(fixture('keyed-workflow-worker'), [server.url])
    const turn = althing.workflows.open('turn')
    const runs = async () => (await althing.workflows.search({ tags: ['tick'], limit: 1_000 })).runs
    const [first] = [deploy(), deploy()]
    const at = new Date(Date.now() + 2_000)
    await turn.start(null, { id: 'later', at })
    await turn.signal('later', 'go')
    await turn.repeat('tick', null, { every: 300, tags: ['tick'] })
    await eventually('some runs', async () => (await runs()).length >= 4)
    await first.kill()
    const before = (await runs()).length
    await eventually('more runs', async () => (await runs()).length >= before + 4)
    expect(await turn.stopRepeating('tick')).toBe(true)
    for (const { id, atMs } of await runs()) {
      const dueMs = Number(id.slice('tick@'.length))
      expect([dueMs % 300, atMs >= dueMs]).toEqual([0, true])
    }
    await turn.result('later')
    expect((await turn.history('later')).steps[0]?.atMs).toBeGreaterThanOrEqual(at.getTime())
  },
)

test('an operator previews a resume with the command, and makes it over HTTP', async () => {
  const cluster = await NodeCluster.startInsecure(1)
  onTestFinished(() => cluster.stop())
  await using althing = await open(cluster.url, { timeout: '1m' })
  const order = althing.workflows.open(
    'order',
    async (workflow) => {
      await workflow.step('mail', () => {})
      await workflow.step(
        'ship',
        async ({ attempt }) => attempt > 1 || (await Promise.reject(new Error('a bug'))),
      )
    },
    { attempts: 1 },
  )
  await expect(order.run(null, { id: '7' })).rejects.toThrow('a bug')
  const preview = Child.command(['workflows', 'resume', 'order', '7', '--dry-run', '--url', cluster.url])
  expect([(await preview.ending()).code, preview.lines]).toEqual([0, ['runs again: ship', 'keeps: mail']])
  const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{}' }
  const reply = await fetch(`${cluster.member(1).consoleUrl}api/v1/workflows/order/7/resume`, post)
  expect(await reply.json()).toEqual({ repeats: ['ship'], keeps: ['mail'] })
  await order.result('7')
})

test.each([
  ['leaves the process running', '', [0, 'declined 0\n', false]],
  [
    'hides no other unhandled rejection',
    "setImmediate(() => Promise.reject(new Error('unrelated')))",
    [1, '', true],
  ],
])('a step that fails before its helper is awaited %s', (_, extra, expected) => {
  const program = `
    import { open } from 'althing'
    const althing = await open('memory:')
    async function pay(saga) {
      try {
        await saga.step('charge', () => Promise.reject(new Error('declined')), { attempts: 1 })
      } finally {
        await saga.step('audit', () => {})
        saga.setState('audited')
        ${extra}
      }
    }
    const booking = althing.workflows.open('booking', async (saga) => {
      const loser = saga.waitFor('never')
      loser.then(() => {})
      await saga.race({ loser, winner: saga.sleep('now', 0) })
      const payment = pay(saga)
      await saga.waitFor('guest')
      await payment
    })
    const { id } = await booking.start()
    while (!(await booking.state(id))) await new Promise((resolve) => setTimeout(resolve, 10))
    await booking.signal(id, 'guest')
    const error = await booking.result(id).catch((error) => error)
    await althing.close()
    setImmediate(() => console.log(error.cause.message, String(process.listenerCount('unhandledRejection'))))`
  const { status, stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', program], {
    encoding: 'utf8',
    timeout: 60_000,
  })
  expect([status, stdout, stderr.includes('Error: unrelated')], stderr).toEqual(expected)
})
