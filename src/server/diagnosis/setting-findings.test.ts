import { expect, test } from 'vitest'
import { open } from '../../blocks/althing.ts'
import { putJson } from '../../core/block/key-operations.ts'
import { newestRelease } from '../../core/contracts/compatibility.ts'
import { type DifferenceRow, differences } from '../../core/contracts/differences.ts'
import type { Store } from '../../core/contracts/store.ts'
import { declaredData } from '../inventory/declared-data.ts'
import { workerVersions } from './process-versions.ts'
import { settingFindings } from './setting-findings.ts'

const messagesOf = async (store: Store) =>
  (await settingFindings(store, await workerVersions(store))).map(({ message }) => message)

test('doctor shows each setting, and the changes for the blocks in use while a process lacks them', async () => {
  await using althing = await open('memory:')
  const { raw } = althing
  expect(await messagesOf(raw)).toEqual([])
  await althing.actors.open('carts', { state: {}, methods: { get: () => 1 } }).host()
  expect(await messagesOf(raw)).toEqual([
    expect.stringContaining(`hosts and workers with compatibility '${newestRelease}': `),
  ])

  const { lease } = await raw.grantLease({ ttlMs: 600_000 })
  await raw.txn({
    then: [putJson('/althing/queues/mail/members/1', { program: 'web-2', althing: '0.5.0' }, lease)],
  })
  const text = (await messagesOf(raw)).join('\n')
  expect(text).toContain('that report no compatibility setting: web-2')
  for (const block of ['actors', 'queues', 'every block']) expect(text).toContain(`'0.5', in ${block}: `)
  expect(text).not.toContain("'0.5', in gateway")
})

test("doctor shows a process with '0.5' only the later rows", async () => {
  await using althing = await open('memory:', { compatibility: '0.5' })
  await althing.workflows.open('order', async () => {}).run(null)
  const changes = (await messagesOf(althing.raw)).filter((message) => message.startsWith('with '))
  expect(changes).toContain(`with compatibility '0.6', in workflows: ${differences['workflow-words'].after}`)
  expect(changes.join()).not.toContain("'0.5'")
})

test('every row names blocks that doctor can find', () => {
  const named = Object.values<DifferenceRow>(differences).flatMap(({ blocks = [] }) => blocks)
  expect(named.filter((block) => !(block in declaredData) && block !== 'workflows')).toEqual([])
})
