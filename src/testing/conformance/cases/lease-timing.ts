import { isAlthingError } from '../../../core/contracts/errors.ts'
import { strict as check } from 'node:assert'
import type { WatchEvent } from '../../../core/contracts/store.ts'
import { type Cases, proving } from '../conformance-case.ts'
import { refused } from '../refusals.ts'
import type { Scene } from '../scene.ts'
import type { WatchedBatches } from '../watched-batches.ts'

/** The shortest TTL that these cases use. An engine with a higher minimum gets that instead. */
const shortTtlMs = 1_000
const probeEveryMs = 20

/** A lease's TTL, and the times before and after the call that began it. */
type LeaseTimes = Readonly<Record<'startMs' | 'ackMs' | 'ttlMs', number>>

/**
 * Watches a lease's keys, and meanwhile measures this machine's lag: how late its timers fire, and how long a write
 * and its event take. A lease may seem to end that much later than it did.
 */
class Stopwatch {
  readonly #scene: Scene
  readonly #watch: WatchedBatches
  #isStopped = false
  #lagMs = 0
  readonly #probing: Promise<void>

  private constructor(scene: Scene, watch: WatchedBatches) {
    this.#scene = scene
    this.#watch = watch
    this.#probing = this.#probe()
    // `stop` reports a failure.
    this.#probing.catch(() => undefined)
  }

  static async start(scene: Scene): Promise<Stopwatch> {
    const watch = await scene.watching()
    const stopwatch = new Stopwatch(scene, watch)
    scene.atEnd(() => {
      stopwatch.#isStopped = true
    })
    return stopwatch
  }

  /** When the deletion of the key was noticed. */
  async deletionOf(name: string): Promise<number> {
    const key = this.#scene.key(name)
    const isIt = (event: WatchEvent): boolean => event.type === 'delete' && event.key === key
    const find = (): number =>
      this.#watch.batches.findIndex((batch) => batch.kind === 'events' && batch.events.some(isIt))
    await this.#watch.until(`${name} is deleted`, () => find() >= 0)
    return this.#watch.cameAtMs[find()] as number
  }

  /** Waits until the key is deleted, stops, and checks that this was neither early nor too late. Returns when. */
  async checkEnd(name: string, { startMs, ackMs, ttlMs }: LeaseTimes): Promise<number> {
    const atMs = await this.deletionOf(name)
    await this.stop()
    const lived = atMs - startMs
    check.ok(lived >= ttlMs, `a lease of ${ttlMs} ms ended after ${Math.round(lived)} ms: too early`)
    const lateMs = atMs - ackMs - ttlMs
    const resolutionMs = this.#scene.capabilities.leaseExpiryResolutionMs
    check.ok(
      lateMs <= resolutionMs + this.#lagMs,
      `a lease of ${ttlMs} ms ended ${Math.round(lateMs)} ms late; the engine says ${resolutionMs}, and ${Math.round(this.#lagMs)} ms were lost in noticing`,
    )
    return atMs
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#probing
  }

  async #probe(): Promise<void> {
    const scene = this.#scene
    while (!this.#isStopped) {
      const startMs = scene.nowMs()
      await scene.sleep(probeEveryMs)
      if (this.#isStopped) return
      const revision = await scene.put('probe', '')
      await this.#watch.told(revision)
      this.#lagMs = Math.max(this.#lagMs, scene.nowMs() - startMs - probeEveryMs)
    }
  }
}

function ttlOf(scene: Scene): number {
  return Math.max(shortTtlMs, scene.limits.leaseTtlMsMin)
}

/**
 * A busy machine may renew a short lease too late, so this retries with longer ones. A broken engine fails them all.
 */
function renewing(play: (scene: Scene, stopwatch: Stopwatch, ttlMs: number) => Promise<void>) {
  return async (scene: Scene): Promise<void> => {
    const stopwatch = await Stopwatch.start(scene)
    for (let times = 1; ; times *= 2) {
      try {
        return await play(scene, stopwatch, times * ttlOf(scene))
      } catch (error) {
        if (times === 4 || !isAlthingError(error, 'lease-not-found')) throw error
      }
    }
  }
}

/** Cases for when leases end. */
export const leaseTimingCases: Cases = proving('server-time', {
  async 'a lease that nobody renews ends after its time, not before, and at most as late as the engine says'(
    scene,
  ) {
    const stopwatch = await Stopwatch.start(scene)
    const startMs = scene.nowMs()
    const { lease, ttlMs } = await scene.grant(ttlOf(scene))
    const ackMs = scene.nowMs()
    await scene.put('a', '1', lease)
    await stopwatch.checkEnd('a', { startMs, ackMs, ttlMs })
    check.equal(await scene.valueOf('a'), undefined)
    await refused(scene.store.keepLeaseAlive(lease), 'lease-not-found', 'renewing an expired lease')
    check.ok(
      !(await scene.store.leases()).some((status) => status.lease === lease),
      'an ended lease is no longer listed',
    )
  },
  async 'the keys of a lease that runs out go at one revision'(scene) {
    const watch = await scene.watching()
    const { lease } = await scene.grant(ttlOf(scene))
    const { revision } = await scene.txn(
      scene.putting('a', '1', lease),
      scene.putting('b', '1', lease),
      scene.putting('other', '1'),
    )
    await watch.count(5)
    check.deepEqual(watch.lines.slice(3), [`delete a @${revision + 1}`, `delete b @${revision + 1}`])
    check.equal(await scene.revision(), revision + 1)
  },
  'a renewed lease lives on, and ends after the last renewal': renewing(async (scene, stopwatch, askedMs) => {
    const { lease, ttlMs } = await scene.grant(askedMs)
    await scene.put(`a${askedMs}`, '1', lease)
    let startMs = 0
    let ackMs = 0
    for (let round = 0; round < 4; round++) {
      await scene.sleep(ttlMs / 3)
      startMs = scene.nowMs()
      await scene.store.keepLeaseAlive(lease)
      ackMs = scene.nowMs()
    }
    await stopwatch.checkEnd(`a${askedMs}`, { startMs, ackMs, ttlMs })
  }),
  'leases renewed by one call live on alike': {
    needs: ['bulk-renewal'],
    play: renewing(async (scene, stopwatch, askedMs) => {
      const { lease, ttlMs } = await scene.grant(askedMs)
      const other = (await scene.grant(askedMs)).lease
      await scene.put(`renewed${askedMs}`, '1', lease)
      await scene.put(`forgotten${askedMs}`, '1', other)
      await scene.sleep(ttlMs / 2)
      const startMs = scene.nowMs()
      const [renewal] = (await scene.store.keepLeasesAlive?.([lease])) ?? []
      if (isAlthingError(renewal)) throw renewal
      const ackMs = scene.nowMs()
      const forgottenAtMs = await stopwatch.deletionOf(`forgotten${askedMs}`)
      const atMs = await stopwatch.checkEnd(`renewed${askedMs}`, { startMs, ackMs, ttlMs })
      check.ok(forgottenAtMs < atMs, 'the lease that was not renewed expires first')
    }),
  },
  async 'what is put again without the lease outlives it'(scene) {
    const stopwatch = await Stopwatch.start(scene)
    const { lease } = await scene.grant(ttlOf(scene))
    await scene.txn(scene.putting('a', '1', lease), scene.putting('b', '1', lease))
    await scene.put('b', '2')
    await stopwatch.deletionOf('a')
    await stopwatch.stop()
    check.equal(await scene.valueOf('b'), '2')
  },
  'a lease lasts its time and ends, though the client that was granted it is gone': {
    needs: ['clients'],
    async play(scene) {
      const stopwatch = await Stopwatch.start(scene)
      const granting = await scene.bed.open()
      const startMs = scene.nowMs()
      const { lease, ttlMs } = await granting.grantLease({ ttlMs: ttlOf(scene) })
      const ackMs = scene.nowMs()
      await granting.txn({ then: [scene.putting('a', '1', lease)] })
      await granting.close()
      await stopwatch.checkEnd('a', { startMs, ackMs, ttlMs })
    },
  },
})
