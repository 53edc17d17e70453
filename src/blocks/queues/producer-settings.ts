import { detached } from '../../core/base/async-context.ts'
import { textHash } from '../../core/base/text-hash.ts'
import { deleteKey, putJson } from '../../core/block/key-operations.ts'
import { randomId } from '../../core/block/names.ts'
import { isAlthingError, refusal, withOutcome } from '../../core/contracts/errors.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import { untilAborted, WaitLimit } from '../../core/contracts/waiting.ts'
import type { KeptLease } from '../../core/leases/kept-lease.ts'
import type { LeaseKeeper } from '../../core/leases/lease-keeper.ts'
import type { JobHeader } from './job-record.ts'
import type { QueueLink } from './queue-link.ts'
import type { StatedSettings } from './queue-settings.ts'
import { limitsChange, mergedSettings, readStatements } from './stored-statements.ts'

/** The settings of one queue handle. Equal settings are one statement. */
export interface OwnSettings {
  readonly link: QueueLink
  readonly stated: StatedSettings
  readonly hash: number
  /** The key of the statement that outlasts its producers. */
  readonly key: string
}

interface Made {
  readonly link: QueueLink
  stored: Promise<void> | undefined
  lease?: KeptLease | undefined
  leasedKey?: string
  againAtMs: number
}

const leaseTtl = '20s'
const serverlessRenewalMs = 30_000
const maxStatements = 10_000

/** `undefined` if nothing is stated. */
export function ownSettings(link: QueueLink, stated: StatedSettings): OwnSettings | undefined {
  if (Object.keys(stated).length === 0) return undefined
  const hash = textHash(JSON.stringify(stated))
  return { link, stated, hash, key: link.keys.of('member-options', String(hash)) }
}

/** Tells the workers of each queue which settings this process has, before it adds jobs. One lease serves all queues. */
export class ProducerSettings {
  readonly #keeper: () => LeaseKeeper
  readonly #program: string
  readonly #made = new Map<string, Made>()
  /** How many of this process's workers make each statement. Its producers then need not. */
  readonly #workers = new Map<string, number>()
  #lease: Promise<KeptLease> | undefined

  constructor(keeper: () => LeaseKeeper, program: string) {
    this.#keeper = keeper
    this.#program = program
  }

  /** For the header of a job that is added under these settings. */
  markOf({ key, hash, stated }: OwnSettings): Pick<JobHeader, 'statedBy' | 'queueAttempts'> | undefined {
    return this.#workers.has(key) ? undefined : { statedBy: hash, queueAttempts: stated.attempts }
  }

  /** Returns `undefined` if the settings apply already. Only the first call, and one after an outage, writes. */
  state(own: OwnSettings, { signal, timeoutMs }: CallOptions): Promise<void> | undefined {
    const stored = this.#shared(own)
    if (stored === undefined) return undefined
    const limit = new WaitLimit().endWith(signal)
    const late = () =>
      refusal('timeout', `could not store the options of the queue ${own.link.keys.name} in time`)
    if (timeoutMs !== undefined) limit.endAfter(own.link.world, timeoutMs, late)
    return untilAborted(stored, limit.signal, ({ reason }) => reason).finally(() => limit.dispose())
  }

  #shared(own: OwnSettings): Promise<void> | undefined {
    if (this.#workers.has(own.key)) return undefined
    const known = this.#made.get(own.key)
    if (
      known !== undefined &&
      known.lease?.isValid !== false &&
      own.link.world.clock.monotonicMs() < known.againAtMs
    )
      return known.stored
    this.#withdraw(own.key)
    if (this.#made.size >= maxStatements) this.#withdraw(this.#made.keys().next().value as string)
    const made: Made = { link: own.link, stored: undefined, againAtMs: Infinity }
    this.#made.set(own.key, made)
    const stored = detached(() => this.#store(own, made)).catch((error: unknown) => {
      // A role that may only add jobs has no say in the queue's settings.
      if (isAlthingError(error, 'permission-denied')) return
      made.againAtMs = -Infinity
      throw isAlthingError(error) ? withOutcome(error, 'none') : error
    })
    made.stored = stored
    stored.then(() => (made.stored = undefined)).catch(() => {})
    return stored
  }

  /** A worker makes this statement until it has closed. */
  handOver({ key }: OwnSettings, closed: Promise<void>): void {
    const count = (change: number): void => {
      const workers = (this.#workers.get(key) ?? 0) + change
      if (workers > 0) this.#workers.set(key, workers)
      else this.#workers.delete(key)
    }
    count(1)
    void closed.then(() => count(-1))
    this.#withdraw(key)
  }

  /** Ends this process's statement, or all that it has made for a queue. */
  withdraw(what: OwnSettings | QueueLink): void {
    if ('hash' in what) return this.#withdraw(what.key)
    for (const [key, { link }] of this.#made) if (link.queue === what.queue) this.#withdraw(key)
  }

  async close(): Promise<void> {
    await this.#lease?.then((lease) => lease.release())
  }

  #withdraw(key: string): void {
    const made = this.#made.get(key)
    if (made === undefined) return
    this.#made.delete(key)
    const remove = async (): Promise<void> => {
      await made.stored?.catch(() => {})
      if (made.leasedKey !== undefined) await made.link.store.txn({ then: [deleteKey(made.leasedKey)] })
    }
    // If this fails, the statement ends with the lease.
    detached(remove).catch(() => {})
  }

  async #store({ link, stated, key }: OwnSettings, made: Made): Promise<void> {
    const { store, world } = link
    const record = { program: this.#program, stated }
    if (world.isServerless === true) {
      made.againAtMs = world.clock.monotonicMs() + serverlessRenewalMs
      await store.txn({
        then: [putJson(key, { ...record, untilMs: world.clock.wallMs() + 2 * serverlessRenewalMs })],
      })
    } else {
      const lease = await this.#validLease()
      made.leasedKey = `${key}/${randomId(world)}`
      await store.txn({ then: [putJson(key, record), putJson(made.leasedKey, record, lease.id)] })
      made.lease = lease
    }
    if (!Object.keys(stated).some((name) => /concurrency|rate/.test(name))) return
    // The first job must not reach an idle worker before its limits do.
    const { status, statements } = await readStatements(link, {})
    const change = limitsChange(status, mergedSettings(statements).stated)
    if (change !== undefined) await link.configure(change)
  }

  async #validLease(): Promise<KeptLease> {
    const last = this.#lease
    const lease = await last?.catch(() => undefined)
    if (lease?.isValid === true) return lease
    if (this.#lease === last) this.#lease = this.#keeper().keep(leaseTtl)
    return await (this.#lease as Promise<KeptLease>)
  }
}
