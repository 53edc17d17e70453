import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { bytesFromText, prefixEnd } from '../../../core/base/bytes.ts'
import { runToEnd } from '../../../core/base/run-to-end.ts'
import { divisions } from '../../../core/contracts/shards.ts'
import type { Operation } from '../../../core/contracts/store.ts'
import { decodeStoreReply } from '../../../core/model/wire.ts'
import { hashOf, onePositionOf, positionOf } from './division.ts'
import { hindranceOf } from './hindrance.ts'
import { firstSpans } from './layout.ts'
import { txnId } from './prepared-txns.ts'
import { ShardModel } from './shard-model.ts'
import { restoreShard, shardSnapshot } from './shard-snapshot.ts'
import { common, holds, union, without } from './spans.ts'

const putting = (key: string, lease = 0): Operation => ({ op: 'put', key, value: bytesFromText('x'), lease })
const stamp = (sequence: number) => ({ session: 1, sequence, acknowledged: 0 })
const txnOf = (sequence: number, ...then: Operation[]) =>
  ({
    after: 0,
    epoch: 0,
    ended: [],
    txn: { type: 'txn', compare: [], then, else: [], ...stamp(sequence) },
  }) as const
const idOf = (sequence: number) => txnId(stamp(sequence), 'secret')
const prepare = (sequence: number, ...then: Operation[]) =>
  ({ type: 'prepare', ...txnOf(sequence, ...then), id: idOf(sequence), primary: 2, mayWait: false }) as const
const write = (sequence: number, key: string) => ({ type: 'txn', ...txnOf(sequence, putting(key)) }) as const

function begun(spans = ['']): ShardModel {
  const model = new ShardModel()
  model.apply({ type: 'begin', by: 'range', spans })
  model.apply({ type: 'open', owner: 'client' })
  return model
}

function outcomeOf(answer: unknown): unknown {
  const reply = decodeStoreReply(answer)
  return reply.ok ? 'applied' : reply.error.details?.['hindrance']
}

describe('positions', () => {
  const key = fc
    .array(fc.constantFrom('/althing/', 'locks/', 'cron/', '/', '{', '}', 'a', 'b', '\xff'), { maxLength: 6 })
    .map((parts) => parts.join(''))

  test('are those that stored data was divided by', () => {
    expect(['', 'a', 'user/1'].map(hashOf)).toMatchInlineSnapshot(`
      [
        0,
        2883377849,
        4276861689,
      ]
    `)
  })

  test('are one for all keys of a range that is said to have one, and follow the order of keys in a division by range', async () => {
    await fc.assert(
      fc.property(fc.constantFrom(...divisions), key, key, (by, prefix, rest) => {
        const position = onePositionOf(by, { key: prefix, end: prefixEnd(prefix) ?? null })
        if (position !== undefined) expect(positionOf(by, prefix + rest)).toBe(position)
        const [low = '', high = ''] = [prefix, rest].sort()
        expect(positionOf('range', low) <= positionOf('range', high)).toBe(true)
      }),
      { numRuns: 3_000 },
    )
  })

  test.each([
    ['hash', 'cart:{ann}', 'user:{ann}:name', true],
    ['hash', 'a{}1', 'a{}2', false],
    ['hash', '/althing/locks/a/1', '/althing/locks/a/2', true],
    ['hash', '/althing/locks/a/1', '/althing/locks/b/1', false],
    ['hash', '/althing/cron/runs/a', '/althing/cron/clocks/b', true],
    ['directory', 'acme/users/1', '/acme/orders/2', true],
  ] as const)('by %s, %s and %s stay together: %s', (by, a, b, isSo) => {
    expect(positionOf(by, a) === positionOf(by, b)).toBe(isSo)
  })

  test.each(['hash', 'consistent-hash'] as const)(
    'by %s each key has one of eight shards, and each shard about its share',
    (by) => {
      const spans = firstSpans(by, [2, 3, 4, 5, 6, 7, 8, 9], [])
      const owners = Array.from({ length: 8_000 }, (_, i) =>
        spans.filter((each) => holds(each, positionOf(by, `user/${i}`))),
      )
      expect(owners.every(({ length }) => length === 1)).toBe(true)
      for (const each of spans)
        expect(Math.abs(owners.filter(([owner]) => owner === each).length - 1_000)).toBeLessThan(
          by === 'hash' ? 100 : 350,
        )
    },
  )

  test('spans join and part as sets do', async () => {
    const spans = fc.uniqueArray(fc.constantFrom('', 'a', 'b', 'c', 'd')).map((edges) => edges.sort())
    await fc.assert(
      fc.property(spans, spans, fc.constantFrom('', 'a', 'aa', 'b', 'c', 'd', 'z'), (a, b, at) => {
        const [inA, inB] = [holds(a, at), holds(b, at)]
        expect([union(a, b), without(a, b), common(a, b)].map((each) => holds(each, at))).toEqual([
          inA || inB,
          inA && !inB,
          inA && inB,
        ])
      }),
    )
  })
})

describe('a shard', () => {
  test('refuses a prepare that comes after the primary has said that the transaction is aborted', () => {
    const model = begun()
    expect(model.apply({ type: 'abort', id: idOf(1), isPrimary: true })).toBeNull()
    expect(outcomeOf(model.apply(prepare(1, putting('a'))))).toBe('gone')
    expect(model.prepared.size).toBe(0)
  })

  test('does not apply a late copy of a command that it has refused', () => {
    const model = begun()
    model.apply(prepare(1, putting('a')))
    expect(outcomeOf(model.apply(write(2, 'a')))).toBe('locked')
    model.apply({ type: 'abort', id: idOf(1), isPrimary: true })
    expect(outcomeOf(model.apply(write(2, 'a')))).toBe('locked')
    expect(model.keys.get('a')).toBeUndefined()
  })

  test('hands no keys over while a transaction is prepared, and still answers a repeated write afterwards', () => {
    const model = begun()
    const handOver = { type: 'handOver', transfer: 1, spans: ['m'] } as const
    model.apply(write(1, 'x'))
    model.apply(prepare(2, putting('y')))
    expect(model.apply(handOver)).toBe(0)
    expect(outcomeOf(model.apply(prepare(3, putting('z'))))).toBe('locked')
    model.apply({ type: 'finish', ...stamp(4), id: idOf(2), revision: 9, succeeded: true, others: [] })
    expect(model.apply(handOver)).toBe(9)
    expect([write(1, 'x'), write(5, 'x'), write(6, 'a')].map((each) => outcomeOf(model.apply(each)))).toEqual(
      ['applied', 'moved', 'applied'],
    )
    expect(model.apply(handOver)).toBe(9)
  })

  test('takes keys only from the latest attempt, without what an earlier one left', () => {
    const model = begun(['', 'm'])
    const kv = (key: string) => ({
      key,
      value: bytesFromText('x'),
      createRevision: 5,
      modRevision: 5,
      version: 1,
      lease: 0,
    })
    const stage = (attempt: number, key: string) =>
      model.apply({ type: 'stage', transfer: 1, attempt, step: 1, events: [{ type: 'put', kv: kv(key) }] })
    const keys = () => model.keys.range({ key: '', end: null })
    model.apply({ type: 'receive', transfer: 1 })
    stage(1, 'old')
    expect(keys()).toMatchObject({ kvs: [], count: 0 })
    expect(model.apply({ type: 'receive', transfer: 1 })).toBe(2)
    model.apply({ type: 'sweep', transfer: 1, attempt: 2, from: '' })
    expect(hindranceOf(stage(1, 'older'))).toBe('superseded')
    stage(2, 'new')
    expect(hindranceOf(model.apply({ type: 'sweep', transfer: 1, attempt: 2, from: '' }))).toBe('superseded')
    model.apply({ type: 'takeOver', transfer: 1, attempt: 2, spans: ['m'], revision: 7 })
    expect(keys().kvs).toEqual([kv('new')])
    expect(model.clock).toBe(7)
  })

  test('is the same after a snapshot, which later changes do not reach, and one that is cut off is refused', () => {
    const model = begun()
    model.apply({ type: 'txn', ...txnOf(1, putting('a', 7), putting('b')) })
    model.apply(prepare(2, putting('c')))
    model.apply(prepare(3, putting('d')))
    model.apply({ type: 'finish', ...stamp(4), id: idOf(3), revision: 9, succeeded: true, others: [3] })
    const expected = Buffer.concat([...shardSnapshot(model)])
    const chunks = shardSnapshot(model)
    model.apply(write(5, 'later'))
    const bytes = Buffer.concat([...chunks])
    const copy = runToEnd(restoreShard([bytes.subarray(0, 9), bytes.subarray(9)]))
    expect(Buffer.concat([...shardSnapshot(copy)]).equals(expected)).toBe(true)
    expect(copy.keys.keysOf(7)).toEqual(['a'])
    expect(outcomeOf(copy.apply(write(5, 'c')))).toBe('locked')
    expect(copy.apply({ type: 'abort', id: idOf(3), isPrimary: true })).toMatchObject({ revision: 9 })
    for (let length = 0; length < bytes.length; length++)
      expect(() => runToEnd(restoreShard([bytes.subarray(0, length)]))).toThrow(/the snapshot of a shard/)
  })
})
