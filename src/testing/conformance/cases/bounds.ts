import { strict as check } from 'node:assert'
import type { ByteString } from '../../../core/base/bytes.ts'
import type { Compare, Operation, RangeRequest, WatchRequest } from '../../../core/contracts/store.ts'
import type { Cases } from '../conformance-case.ts'
import { futureChange, invalidChange, invalidRead, oversizedChange, refused } from '../refusals.ts'
import type { Scene } from '../scene.ts'

/** A key of exactly this many bytes, with the case's prefix. */
function keyOf(scene: Scene, bytes: number): ByteString {
  return scene.prefix.padEnd(bytes, 'x')
}

const put = (key: ByteString, value: Uint8Array): Operation => ({ op: 'put', key, value })
/** An argument that the types forbid. */
const wrong = (value: unknown): never => value as never

/** Runs `body`, and checks that it changes neither the store's revision nor the case's keys. */
async function unchanged(scene: Scene, body: () => Promise<void>): Promise<void> {
  await scene.put('before', '1')
  const before = [await scene.revision(), JSON.stringify(await scene.list())]
  await body()
  check.deepEqual([await scene.revision(), JSON.stringify(await scene.list())], before, 'nothing was changed')
}

/** A request beyond a limit is refused before it changes anything, and one just within the limit is accepted. */
export const boundCases: Cases = {
  async 'keys: the longest is taken, a longer or an empty one is not'(scene) {
    const { keyBytesMax } = scene.limits
    const longest = keyOf(scene, keyBytesMax)
    const value = new Uint8Array(1)
    await scene.txn(put(longest, value))
    check.equal((await scene.store.range({ key: longest })).count, 1)
    await scene.txn({ op: 'delete', key: longest })
    await unchanged(scene, async () => {
      const longer = keyOf(scene, keyBytesMax + 1)
      await oversizedChange(scene.txn(put(longer, value)), 'a put of an oversized key')
      await oversizedChange(scene.txn({ op: 'delete', key: longer }), 'a delete of an oversized key')
      await refused(scene.store.range({ key: longer }), 'too-large', 'a read of an oversized key')
      await refused(
        scene.store.range({ key: 'a', end: longer }),
        'too-large',
        'a range read that ends at an oversized key',
      )
      await invalidChange(scene.txn(put('', value)), 'a put of the empty key')
    })
  },
  async 'values: the largest is taken, a larger one is not'(scene) {
    const { valueBytesMax } = scene.limits
    await scene.txn(put(scene.key('a'), new Uint8Array(valueBytesMax).fill(1)))
    const { kvs } = await scene.store.range({ key: scene.key('a') })
    check.equal(kvs[0]?.value.byteLength, valueBytesMax)
    await scene.delete('a')
    await unchanged(scene, async () => {
      const larger = new Uint8Array(valueBytesMax + 1)
      await oversizedChange(scene.txn(put(scene.key('a'), larger)), 'a put of an oversized value')
      const compare: Compare[] = [{ target: 'value', key: scene.key('a'), op: '=', value: larger }]
      await oversizedChange(scene.store.txn({ compare }), 'a comparison with an oversized value')
    })
  },
  async 'transactions: as many operations and comparisons as the bound, and no more'(scene) {
    const { txnOperationsMax } = scene.limits
    const puts = Array.from({ length: txnOperationsMax + 1 }, (_, i) => scene.putting(`k${i}`, '1'))
    const compares = puts.map((_, i): Compare => {
      return { target: 'version', key: scene.key(`k${i}`), op: '=', value: 0 }
    })
    const most = { then: puts.slice(1), else: puts.slice(1) }
    const reply = await scene.store.txn({ compare: compares.slice(1), ...most })
    check.deepEqual([reply.succeeded, reply.replies.length], [true, txnOperationsMax])
    await unchanged(scene, async () => {
      await oversizedChange(scene.store.txn({ then: puts }), 'a transaction with too many operations')
      await oversizedChange(
        scene.store.txn({ else: puts }),
        'a transaction with too many operations in its else branch',
      )
      await oversizedChange(scene.store.txn({ compare: compares }), 'a transaction with too many comparisons')
    })
  },
  async 'transactions: no more bytes than the bound in all'(scene) {
    const { txnBytesMax, valueBytesMax } = scene.limits
    const bytes = Math.min(valueBytesMax, Math.floor(txnBytesMax / 4))
    const puts = Array.from({ length: Math.floor(txnBytesMax / bytes) + 1 }, (_, i) =>
      put(scene.key(`k${i}`), new Uint8Array(bytes)),
    )
    await scene.txn(...puts.slice(0, -2))
    await scene.txn({ op: 'delete', ...scene.range })
    await unchanged(scene, async () => {
      await oversizedChange(scene.txn(...puts), 'a transaction that is too large')
    })
  },
  'keys and values that are none are refused': (scene) =>
    unchanged(scene, async () => {
      const value = new Uint8Array(1)
      for (const key of ['caf\u0119', wrong(5), wrong(undefined), wrong(null), wrong(value)]) {
        await invalidChange(scene.txn(put(key, value)), `a put of the key ${key}`)
        await invalidRead(scene.store.range({ key }), `a read of the key ${key}`)
      }
      for (const bad of [wrong('text'), wrong(undefined), wrong([1, 2]), wrong(5)]) {
        await invalidChange(scene.txn(put(scene.key('a'), bad)), `a put of the invalid value ${bad}`)
      }
    }),
  'reads: limits, revisions and orders that are none are refused': (scene) =>
    unchanged(scene, async () => {
      const bad: Partial<RangeRequest>[] = [
        { limit: -1 },
        { limit: 1.5 },
        { limit: Number.NaN },
        { revision: 0 },
        { revision: -1 },
        { revision: 1.5 },
        { order: wrong('sideways') },
      ]
      for (const part of bad) {
        const request = { ...scene.range, ...part }
        const what = `a range with ${JSON.stringify(part)}`
        await invalidRead(scene.store.range(request), what)
        await invalidChange(scene.txn({ op: 'range', ...request }), `${what} in a txn`)
      }
    }),
  'transactions: comparisons and operations that are none are refused': (scene) =>
    unchanged(scene, async () => {
      const compare = { target: 'version', key: scene.key('a'), op: '=', value: 0 } as const
      const bad: unknown[] = [
        { ...compare, op: '>=' },
        { ...compare, target: 'size' },
        { ...compare, value: -1 },
        { ...compare, value: '1' },
        { ...compare, target: 'value', value: 'text' },
        null,
      ]
      for (const part of bad) {
        const what = `the comparison ${JSON.stringify(part)}`
        await invalidChange(scene.store.txn({ compare: [wrong(part)] }), what)
      }
      for (const part of [null, { op: 'move', key: 'a' }, { ...scene.putting('a', '1'), lease: -1 }]) {
        const what = `the operation ${JSON.stringify(part)}`
        await invalidChange(scene.txn(wrong(part)), what)
      }
      await invalidChange(scene.store.txn({ then: wrong('all') }), 'a transaction whose branch is not a list')
    }),
  async 'leases: a time within the bounds is granted, another refused'(scene) {
    const { leaseTtlMsMin, leaseTtlMsMax } = scene.limits
    const step = scene.capabilities.leaseTtlStepMs ?? 1
    const longest = await scene.grant(leaseTtlMsMax)
    check.ok(longest.ttlMs >= leaseTtlMsMax && longest.ttlMs < leaseTtlMsMax + step, `${longest.ttlMs} ms`)
    const bad = [leaseTtlMsMin - 1, leaseTtlMsMax + 1, 0, -1, leaseTtlMsMin + 0.5, Number.NaN, wrong('1s')]
    for (const ttlMs of bad) {
      await invalidChange(scene.store.grantLease({ ttlMs }), `a lease of ${ttlMs} ms`)
    }
  },
  async 'leases: ids that are none are refused'(scene) {
    for (const lease of [0, -1, 1.5, 2 ** 53, wrong('1')]) {
      await invalidChange(scene.store.revokeLease(lease), `revoking the invalid lease id ${lease}`)
      await invalidRead(scene.store.keepLeaseAlive(lease), `a renewal of lease ${lease}`)
    }
  },
  'leases: no more in one renewal than the bound': {
    needs: ['bulk-renewal'],
    async play(scene) {
      const { renewalsMax } = scene.limits
      const { lease } = await scene.grant()
      const results = await scene.store.keepLeasesAlive?.(new Array<number>(renewalsMax).fill(lease))
      check.equal(results?.length, renewalsMax)
      const more = scene.store.keepLeasesAlive?.(new Array<number>(renewalsMax + 1).fill(lease))
      await refused(more ?? Promise.resolve(), 'too-large', 'renewing too many leases in one call')
    },
  },
  async 'compaction: only to a revision that there is'(scene) {
    const revision = await scene.put('a', '1')
    for (const bad of [0, -1, 1.5, Number.NaN]) {
      await invalidChange(scene.store.compact(bad), `a compaction to the invalid revision ${bad}`)
    }
    await futureChange(scene.store.compact(revision + 1), 'a compaction to a future revision')
    check.equal((await scene.list({ revision })).length, 1)
  },
  async 'watches: what cannot be watched ends the iteration with the reason, and does not throw before'(
    scene,
  ) {
    const bad: Partial<WatchRequest>[] = [
      { fromRevision: 0 },
      { fromRevision: 1.5 },
      { progressMs: 0 },
      { progressMs: Number.NaN },
      { key: 'caf\u0119' },
    ]
    for (const part of bad) {
      const watch = scene.watch(part)
      await watch.ended()
      check.equal(
        watch.errorCode,
        'invalid-argument',
        `a watch with ${JSON.stringify(part)} ends with the reason`,
      )
      check.equal(watch.batches.length, 0)
    }
  },
}
