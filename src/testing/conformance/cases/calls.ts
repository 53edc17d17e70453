import { strict as check } from 'node:assert'
import type { CallOptions, Store } from '../../../core/contracts/store.ts'
import type { Cases } from '../conformance-case.ts'
import { failureOf, refused, refusedChange } from '../refusals.ts'
import type { Scene } from '../scene.ts'

type Call = [name: string, refusal: typeof refused, call: (options: CallOptions) => Promise<unknown>]

/** One invocation of each method of the store, with the check that its refusal must pass. */
function everyCall(scene: Scene, store: Store, lease: number): readonly Call[] {
  return [
    ['range', refused, (options) => store.range(scene.range, options)],
    ['txn', refusedChange, (options) => store.txn({ then: [scene.putting('a', 'changed')] }, options)],
    ['txn that reads', refused, (options) => store.txn({ then: [{ op: 'range', ...scene.range }] }, options)],
    ['grantLease', refusedChange, (options) => store.grantLease({ ttlMs: 600_000 }, options)],
    ['keepLeaseAlive', refused, (options) => store.keepLeaseAlive(lease, options)],
    ['revokeLease', refusedChange, (options) => store.revokeLease(lease, options)],
    ['leases', refused, (options) => store.leases(options)],
    ['compact', refusedChange, (options) => store.compact(1, options)],
  ]
}

/** Makes puts that may be aborted or fail, and checks that each reported outcome matches what happened. */
export class CountedPuts {
  readonly #scene: Scene
  #done = 0
  #unknown = 0
  #none = 0
  readonly #allowed: readonly string[]

  /** `allowed`: the codes with which a put may fail. */
  constructor(scene: Scene, allowed: readonly string[]) {
    this.#scene = scene
    this.#allowed = allowed
  }

  get failed(): number {
    return this.#unknown + this.#none
  }

  async put(store: Store, options: CallOptions = {}): Promise<void> {
    const error = await failureOf(store.txn({ then: [this.#scene.putting('n', '1')] }, options))
    if (error === undefined) {
      this.#done++
      return
    }
    check.ok(this.#allowed.includes(error.code), `a put fails with ${this.#allowed.join(' or ')}: ${error}`)
    if (error.outcome === 'none') this.#none++
    else if (error.outcome === 'unknown') this.#unknown++
    else
      check.fail(
        `expected a failed put to report its outcome as 'none' or 'unknown' (${error.code}: ${error.message})`,
      )
  }

  /** An acknowledged put was applied once, one with the outcome `none` never, and any other at most once. */
  async check(): Promise<void> {
    const version = (await this.#scene.get('n'))?.version ?? 0
    const told = `${this.#done} done, ${this.#unknown} unknown, ${this.#none} not done; the key has version ${version}`
    check.ok(version >= this.#done && version <= this.#done + this.#unknown, told)
  }
}

/** Cases for abort signals, timeouts, and closing a client. */
export const callCases: Cases = {
  async 'a call whose signal has fired already is not made'(scene) {
    const { lease } = await scene.grant()
    const revision = await scene.put('a', '1')
    const signal = AbortSignal.abort()
    for (const [name, refusal, call] of everyCall(scene, scene.store, lease))
      await refusal(call({ signal }), 'aborted', `${name} with an aborted signal`)
    check.equal(await scene.revision(), revision)
    check.deepEqual((await scene.store.keepLeaseAlive(lease)).lease, lease, 'the lease still exists')
  },
  async 'a signal ends a call under way, whose outcome is told truly'(scene) {
    const puts = new CountedPuts(scene, ['aborted'])
    await scene.abortEach(60, (signal) => puts.put(scene.store, { signal }))
    check.ok(puts.failed > 0, 'some calls were aborted by their signal')
    await scene.sleep(50)
    await puts.check()
  },
  async 'a call ends when its time is over, and its outcome is told truly'(scene) {
    const puts = new CountedPuts(scene, ['timeout', 'unavailable'])
    for (let n = 0; n < 60; n++) await puts.put(scene.store, { timeoutMs: n % 3 === 0 ? 0 : 0.2 * (n % 10) })
    await scene.sleep(50)
    await puts.check()
    const error = await failureOf(scene.store.range(scene.range, { timeoutMs: 0 }))
    const code = error?.code ?? 'timeout'
    check.ok(
      code === 'timeout' || code === 'unavailable',
      `a read that times out fails with an expected code, not ${code}`,
    )
  },
  async 'a signal that fires after the answer does nothing'(scene) {
    const controller = new AbortController()
    await scene.store.txn({ then: [scene.putting('a', '1')] }, { signal: controller.signal })
    controller.abort()
    check.equal(await scene.valueOf('a'), '1')
  },
  async 'after close every call is refused, and close may be called again'(scene) {
    const { lease } = await scene.grant()
    const { store } = scene
    await Promise.all([store.close(), store.close()])
    await store.close()
    for (const [name, refusal, call] of everyCall(scene, store, lease))
      await refusal(call({}), 'closed', `${name} after close`)
    const late = scene.watch({}, store)
    await late.ended()
    check.equal(late.errorCode, 'closed', 'a watch after close')
  },
  async 'close ends the watches and the calls under way'(scene) {
    const { store } = scene
    const watch = await scene.watching()
    const calls = Array.from({ length: 20 }, (_, n) =>
      failureOf(store.txn({ then: [scene.putting(`k${n}`, '1')] })),
    )
    const reads = Array.from({ length: 20 }, () => failureOf(store.range(scene.range)))
    await store.close()
    for (const error of await Promise.all([...calls, ...reads])) {
      check.ok(
        error === undefined || error.code === 'closed',
        `a call in flight succeeds or fails with closed, not ${error?.code}`,
      )
    }
    for (const error of await Promise.all(calls)) {
      check.ok(error === undefined || error.outcome !== undefined, 'a failed put reports its outcome')
    }
    await watch.ended()
    check.equal(watch.errorCode, 'closed')
  },
  'the end of one client does not concern another': {
    needs: ['clients'],
    async play(scene) {
      const other = await scene.bed.open()
      const watch = await scene.watching()
      const { lease } = await other.grantLease({ ttlMs: 600_000 })
      await other.txn({ then: [scene.putting('a', '1', lease)] })
      await other.close()
      await scene.put('b', '1')
      await watch.count(2)
      check.equal(await scene.valueOf('a'), '1', "a closed client's leases and keys remain")
      await scene.store.revokeLease(lease)
    },
  },
}
