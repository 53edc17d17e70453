// Calls go straight to a host, so only its secret keeps a reader from changing actors.
import { open } from 'althing'
import { expect, test } from 'vitest'
import { blockGrants } from '../../src/programs/command/access/block-grants.ts'
import { prefixRange, textFromBytes } from '../../src/core/base/bytes.ts'
import type { KeyValue } from '../../src/core/contracts/store.ts'
import { url, withGuardedNode } from './guarded-node.ts'

const counters = { partitions: 2, state: {}, methods: { answer: () => 42 } }
const hosts = prefixRange('/althing/actors/a/live/hosts/')
const secretIn = (kv: KeyValue | undefined): unknown => JSON.parse(textFromBytes(kv!.value)).secret

test('a role that may only read actors gets no secret and cannot call, until it may write', () =>
  withGuardedNode(async ({ world, token, rootToken, allow }) => {
    await allow([
      { key: '', end: null, rights: ['read'] },
      { ...prefixRange('own/'), rights: ['write'] },
    ])
    const root = await open(url, { world, token: rootToken })
    const reader = await open(url, { world, token })
    const host = await root.actors.open('a', counters).host()
    const store = reader.raw
    const [kv] = (await store.range(hosts)).kvs
    const read = { op: 'range', ...hosts } as const
    const put = { op: 'put', key: 'own/key', value: new Uint8Array() } as const
    const replies = await Promise.all([
      store.txn({ then: [read] }),
      store.txn({ then: [read] }, { consistency: 'serializable' }),
      store.txn({ then: [read, put] }),
    ])
    const seen = [kv, ...replies.flatMap(({ replies: [first] }) => (first?.op === 'range' ? first.kvs : []))]
    const guess = { target: 'value', key: kv!.key, op: '<', value: Uint8Array.of(0x7b) } as const
    await expect(store.txn({ compare: [guess] })).rejects.toMatchObject({ code: 'permission-denied' })

    const actors = reader.actors.open('a', counters)
    await expect(actors.call('1', 'answer')).rejects.toMatchObject({
      code: 'permission-denied',
      message: expect.stringContaining('--block actors:a'),
    })
    await allow(blockGrants(['actors:a']))
    expect(await actors.call('1', 'answer')).toBe(42)

    await allow([{ key: '', end: null, rights: ['read'] }])
    await actors.close()
    await host.close()
    for await (const batch of store.watch({ ...hosts, fromRevision: 1, previous: true })) {
      const events = batch.kind === 'events' ? batch.events : []
      for (const event of events) seen.push(event.type === 'put' ? event.kv : event.previous)
      if (events.some(({ type }) => type === 'delete')) break
    }
    // Four reads, and the record's put and deletion.
    expect(seen.map(secretIn)).toEqual(['', '', '', '', '', ''])
    await Promise.all([reader.close(), root.close()])
  }))
