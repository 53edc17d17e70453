import { expect, test } from 'vitest'
import { open } from '../../blocks/althing.ts'
import { version } from '../../core/base/version.ts'
import { putJson } from '../../core/block/key-operations.ts'
import { answer } from './member-answer.test-support.ts'
import { nodeVersions, workerVersions } from './process-versions.ts'
import { versionFindings, workerFindings } from './version-findings.ts'

test('every kind of host and worker reports its version', async () => {
  await using althing = await open('memory:')
  const { actors, bus, compute, cron, queues, streams, topics } = althing
  expect(await workerVersions(althing.raw)).toEqual([])
  await actors.open('carts', { state: {}, methods: { get: () => 1 } }).host()
  await bus.reply('price', () => 1)
  await compute.work({ tasks: { one: () => 1 }, cpu: 1, memory: '64MiB' })
  await cron.schedule({ name: 'report', every: '1d', run: () => {} })
  for (const name of ['mail', 'mail-2', 'größe/*']) queues.open(name).process(() => {})
  const orders = topics.open<number>('orders')
  await orders.publish(1)
  await orders.consume('billing')[Symbol.asyncIterator]().next()
  await streams.run('copy', (flow) => flow.from(orders).to(topics.open('copies')), { partitions: 1 })
  const seen = async () =>
    (await workerVersions(althing.raw)).map((each) => [
      each.version,
      each.roles.map(({ kind, name }) => `${kind} ${name}`.trim()).sort(),
    ])
  const queueRoles = ['queue größe/*', 'queue mail', 'queue mail-2']
  await expect
    .poll(seen)
    .toEqual([
      [
        version,
        [
          'actors carts',
          'compute',
          'consumer orders/billing',
          'cron',
          ...queueRoles,
          'replier',
          'stream copy',
        ],
      ],
    ])
})

test('doctor warns of all workers but the newest, and fails on those that are too old', async () => {
  await using althing = await open('memory:')
  const { lease } = await althing.raw.grantLease({ ttlMs: 600_000 })
  const then = [
    putJson('/althing/queues/mail/workers/1', { program: 'a' }, lease),
    putJson('/althing/actors/carts/live/hosts/1', { program: 'b', version: 2 }, lease),
    putJson('/althing/queues/mail/members/1', { program: 'c', althing: '0.9.0' }, lease),
    putJson('/althing/sessions/owners/chat/1', { program: 'd', althing: '0.10.0' }, lease),
    putJson('/althing/queues/mail/members/~0.1.0', { program: '' }),
  ]
  await althing.raw.txn({ then })
  expect(workerFindings(await workerVersions(althing.raw))).toMatchObject([
    { severity: 'ok', message: 'hosts and workers with version 0.10.0: d' },
    { severity: 'warning', message: 'hosts and workers with version 0.9.0: c', isAdvisory: true },
    { severity: 'problem', message: expect.stringMatching(/too old to say.*: a; b$/) },
  ])
})

test('a node that reports 0.1.0 is too old to say', () => {
  const members = [answer(1, { version }), answer(2, { version: '0.1.0' })]
  expect(nodeVersions(members).map((each) => each.version)).toEqual([version, null])
  expect(versionFindings(members)).toMatchObject([
    { severity: 'problem', message: expect.stringContaining(`${version} on 1; too old to say on 2`) },
  ])
})
