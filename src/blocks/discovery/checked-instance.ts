import type { Slots } from '../../core/admission/slots.ts'
import { anySignal } from '../../core/base/any-signal.ts'
import type { ByteString } from '../../core/base/bytes.ts'
import { isAsRead } from '../../core/block/key-operations.ts'
import type { StoreParts } from '../../core/block/store-parts.ts'
import { loopFailed } from '../../core/contracts/background-failure.ts'
import { AlthingError, isAlthingError } from '../../core/contracts/errors.ts'
import type { KeyValue, Operation } from '../../core/contracts/store.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { Leadership } from '../elections/election-types.ts'
import { runActiveCheck } from './active-check.ts'
import type { CheckSpec } from './check-types.ts'
import { runHealthChecks } from './health-checker.ts'
import { HealthTracker } from './health-tracker.ts'
import { decodeInstanceEntry, encodeInstanceEntry, type InstanceEntry } from './instance-entry.ts'

export interface CheckedInstanceOptions extends StoreParts {
  /** The health checker's leadership, which fences the writes. */
  readonly leadership: Leadership
  readonly dutyEnded: AbortSignal
  readonly instance: {
    readonly key: ByteString
    readonly service: string
    readonly kv: KeyValue
    readonly entry: InstanceEntry
    readonly spec: CheckSpec
  }
  /** If set, the check is not allowed to run, and every run fails with this message. */
  readonly refusal: string | undefined
  /** Limits the probes in flight, over all instances. */
  readonly slots: Slots
}

const retryMs = 500

/** Runs the cluster's health check of one instance, and writes changes of its health to the registry. */
export class CheckedInstance {
  readonly #options: CheckedInstanceOptions
  readonly #tracker: HealthTracker
  readonly #stopping = new AbortController()
  readonly #specText: string
  /** When the instance became unhealthy, by the monotonic clock. Undefined while it is not unhealthy. */
  #unhealthySinceMs: number | undefined
  #isWriting = false

  constructor(options: CheckedInstanceOptions) {
    this.#options = options
    const { world, dutyEnded, instance } = options
    const { entry, spec } = instance
    this.#specText = JSON.stringify(spec)
    this.#tracker = new HealthTracker(entry.health, spec, world.clock.monotonicMs())
    const signal = anySignal([dutyEnded, this.#stopping.signal])
    void runHealthChecks({
      world,
      timing: spec,
      run: (ended) => this.#runOnce(ended),
      signal,
      isRemote: true,
      slots: options.slots,
      hasVerdict: () => this.#tracker.health.state !== 'unknown',
      onResult: (ok, note) => this.#onResult(ok, note?.slice(0, 256)),
    })
  }

  /** Whether this object already checks the same registration with the same check. */
  isOf(kv: KeyValue, spec: CheckSpec): boolean {
    const isSame = kv.createRevision === this.#options.instance.kv.createRevision
    return isSame && JSON.stringify(spec) === this.#specText
  }

  stop(): void {
    this.#stopping.abort()
  }

  async #runOnce(signal: AbortSignal): Promise<string> {
    const { world, refusal, instance } = this.#options
    if (refusal !== undefined) throw new AlthingError('permission-denied', refusal)
    return await runActiveCheck(world, instance.spec, signal)
  }

  #onResult(ok: boolean, note: string | undefined): void {
    const { clock } = this.#options.world
    const nowMs = clock.monotonicMs()
    const result = { ok, atMs: clock.wallMs(), note }
    const hasChanged = this.#tracker.record(result, nowMs)
    const isUnhealthy = this.#tracker.health.state === 'unhealthy'
    this.#unhealthySinceMs = isUnhealthy ? (this.#unhealthySinceMs ?? nowMs) : undefined
    if (hasChanged || this.#isDueForRemoval(nowMs)) void this.#publish()
  }

  #isDueForRemoval(nowMs: number): boolean {
    const { removeAfterMs } = this.#options.instance.spec
    if (removeAfterMs === undefined || this.#unhealthySinceMs === undefined) return false
    return nowMs - this.#unhealthySinceMs >= removeAfterMs
  }

  /** Writes until the registry matches the tracked health. Only one such loop runs at a time. */
  async #publish(): Promise<void> {
    if (this.#isWriting) return
    this.#isWriting = true
    const { world, dutyEnded, instance } = this.#options
    try {
      while (!dutyEnded.aborted && !this.#stopping.signal.aborted) {
        try {
          if (await this.#write()) return
        } catch (error) {
          if (isAlthingError(error, 'stale-token') || isAlthingError(error, 'lost')) return
          await loopFailed(
            world,
            dutyEnded,
            'could not store the result of a health check; retrying',
            error,
            {
              service: instance.service,
            },
          )
          await pause(world, retryMs, dutyEnded)
        }
      }
    } finally {
      this.#isWriting = false
    }
  }

  /** Writes the health, or removes the instance. Returns true if nothing is left to write. */
  async #write(): Promise<boolean> {
    const { store, world, leadership, instance } = this.#options
    const { key } = instance
    const current = (await store.range({ key })).kvs[0]
    const entry = current === undefined ? undefined : decodeInstanceEntry(current.value)
    if (current === undefined || entry === undefined) return true
    if (current.createRevision !== instance.kv.createRevision) return true
    const { health } = this.#tracker
    const removes = this.#isDueForRemoval(world.clock.monotonicMs())
    const value = encodeInstanceEntry({ ...entry, health })
    const change: Operation = removes ? { op: 'delete', key } : { op: 'put', key, value, lease: 'keep' }
    const reply = await leadership.txn({ compare: [isAsRead(key, current)], then: [change] })
    // The health may have changed again during the write.
    const { state, flapping } = this.#tracker.health
    return reply.succeeded && (removes || (health.state === state && health.flapping === flapping))
  }
}
