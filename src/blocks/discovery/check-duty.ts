import { Slots } from '../../core/admission/slots.ts'
import { LinkedSignal } from '../../core/base/any-signal.ts'
import { detached } from '../../core/base/async-context.ts'
import { type ByteString, prefixRange } from '../../core/base/bytes.ts'
import { loopFailed } from '../../core/contracts/background-failure.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { KeyValue, Store } from '../../core/contracts/store.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { ElectionService } from '../elections/election.ts'
import type { Leadership } from '../elections/election-types.ts'
import type { Guarantee } from '../../core/block/guarantees.ts'
import type { LeaseKeeper } from '../../core/leases/lease-keeper.ts'
import { followRange } from '../../core/block/range-follower.ts'
import { CheckedInstance } from './checked-instance.ts'
import { decodeInstanceEntry, serviceOfKey, servicesPrefix } from './instance-entry.ts'

/** The leader of this election runs the health checks. */
const checkDutyElection = 'althing/health-checks'

const dutyTtl = '10s'
const retryMs = 1_000
/** The most probes in flight at once. Further checks wait for a slot. */
const maxProbes = 256

export interface CheckDutyOptions {
  /** The store to read from and write to. */
  readonly store: Store
  /** The runtime environment, which provides the clock, timers, network and logger. */
  readonly world: World
  /** The lease keeper that renews this process's leases. */
  readonly keeper?: LeaseKeeper
  /** Guarantees that you accept the engine may lack. */
  readonly accept?: readonly Guarantee[]
  /** This process's unique name in the election for the health checker. */
  readonly candidate: string
  /** Enables script checks. Anyone who can write to the registry can then run programs here. Default: false. */
  readonly allowScripts?: boolean
}

/**
 * Runs the health checks marked `by: 'cluster'`. One elected process runs them at a time, and another takes
 * over within 10 s if it dies.
 */
export class CheckDuty {
  readonly #options: CheckDutyOptions
  readonly #elections: ElectionService
  readonly #closing = new AbortController()
  readonly #checked = new Map<ByteString, CheckedInstance>()
  readonly #slots = new Slots(maxProbes)
  readonly #running: Promise<void>
  #leadership: Leadership | undefined

  constructor(options: CheckDutyOptions) {
    this.#options = options
    this.#elections = new ElectionService(options)
    this.#running = detached(() => this.#run())
  }

  /** Whether this process is certain to be the elected health checker right now. */
  get isOnDuty(): boolean {
    return this.#leadership?.isLeader === true
  }

  /** The number of instances that this process is currently checking. */
  get size(): number {
    return this.#checked.size
  }

  /** Stops checking, so that another process can take over. Safe to call more than once. */
  async close(): Promise<void> {
    this.#closing.abort()
    await this.#elections.close()
    await this.#running
  }

  /** Calls `close()` at the end of an `await using` block. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  async #run(): Promise<void> {
    const { world, candidate } = this.#options
    const { signal } = this.#closing
    while (!signal.aborted) {
      try {
        this.#leadership = await this.#elections.campaign(checkDutyElection, {
          candidate,
          value: candidate,
          ttl: dutyTtl,
          signal,
        })
        await this.#serve(this.#leadership)
      } catch (error) {
        if (signal.aborted || isAlthingError(error, 'closed')) return
        await loopFailed(world, signal, 'could not run health checks; retrying', error)
      }
      await pause(world, retryMs, signal)
    }
  }

  /** Watches the registry and checks its instances, until the leadership is lost or this object is closed. */
  async #serve(leadership: Leadership): Promise<void> {
    const { store, world } = this.#options
    const dutyEnded = new LinkedSignal([this.#closing.signal, leadership.lost])
    try {
      await followRange({
        store,
        world,
        range: prefixRange(servicesPrefix),
        signal: dutyEnded.signal,
        onState: (state) => {
          for (const key of state.changed ?? []) this.#logChange(key, state.kvs.get(key))
          // A full reload lists no changes, so every key is looked at, including those that are gone.
          for (const key of state.changed ?? new Set([...state.kvs.keys(), ...this.#checked.keys()]))
            this.#updateCheck(key, state.kvs.get(key), leadership, dutyEnded.signal)
        },
      })
    } finally {
      dutyEnded.release()
      for (const checked of this.#checked.values()) checked.stop()
      this.#checked.clear()
      await leadership.resign().catch(() => {})
    }
  }

  /** Logs instances that join or leave, since a killed instance cannot log that itself. */
  #logChange(key: ByteString, kv: KeyValue | undefined): void {
    if (kv !== undefined && kv.version > 1) return
    const message =
      kv === undefined ? 'a service instance has left the registry' : 'a service instance has registered'
    this.#options.world.logger.log('info', message, { instance: key.slice(servicesPrefix.length) })
  }

  #updateCheck(
    key: ByteString,
    kv: KeyValue | undefined,
    leadership: Leadership,
    dutyEnded: AbortSignal,
  ): void {
    const running = this.#checked.get(key)
    const entry = kv === undefined ? undefined : decodeInstanceEntry(kv.value)
    const spec = entry?.check
    if (kv === undefined || entry === undefined || spec?.by !== 'cluster') {
      running?.stop()
      this.#checked.delete(key)
      return
    }
    if (running?.isOf(kv, spec) === true) return
    running?.stop()
    const { store, world, allowScripts = false } = this.#options
    const instance = { key, service: serviceOfKey(key), kv, entry, spec }
    const isForbidden = spec.kind === 'script' && !allowScripts
    const checked = new CheckedInstance({
      store,
      world,
      leadership,
      dutyEnded,
      instance,
      refusal: isForbidden ? 'script checks are not enabled on the node that checks' : undefined,
      slots: this.#slots,
    })
    this.#checked.set(key, checked)
  }
}
