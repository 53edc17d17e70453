import { forUpkeep } from '../contracts/beat.ts'
import { withAnySignal } from '../base/any-signal.ts'
import { detached } from '../base/async-context.ts'
import { jsonBytes } from '../base/json-bytes.ts'
import type { Store } from '../contracts/store.ts'
import { pause } from '../contracts/waiting.ts'
import type { World } from '../contracts/world.ts'
import type { LeaseKeeper } from '../leases/lease-keeper.ts'
import { onOwnLease } from '../leases/own-lease.ts'
import { randomId } from './names.ts'

const leaseTtl = '20s'
const everyMs = 5_000
const retryMs = 5_000

export interface ProcessReporterOptions {
  readonly store: Store
  readonly world: World
  readonly keeper: LeaseKeeper
  /** Of the key: the rest is drawn at random. */
  readonly prefix: string
  /** For the log: what cannot be told while the store is away. */
  readonly what: string
  readonly report: () => unknown
}

/** Tells operators how this process does, every five seconds if anything has changed. */
export class ProcessReporter {
  readonly #closing = new AbortController()
  readonly #running: Promise<void>
  #hurry = new AbortController()

  constructor({ store, world, keeper, prefix, what, report }: ProcessReporterOptions) {
    const { signal } = this.#closing
    const key = prefix + randomId(world)
    const lasting = { world, keeper, ttl: leaseTtl, retryMs, what }
    const rest = (delayMs: number, ended: AbortSignal): Promise<void> =>
      withAnySignal([ended, this.#hurry.signal], (either) => pause(forUpkeep(world), delayMs, either))
    const run = async (): Promise<void> => {
      await rest(world.random.integer(0, everyMs), signal)
      await onOwnLease(lasting, signal, async (lease, ended) => {
        for (let written = ''; !ended.aborted; await rest(everyMs, ended)) {
          this.#hurry = new AbortController()
          const shown = report()
          const text = JSON.stringify(shown)
          if (text === written) continue
          const put = { op: 'put', key, value: jsonBytes(shown), lease: lease.id } as const
          await store.txn({ then: [put] }, { signal: ended })
          written = text
        }
      })
    }
    // A serverless client is silent between calls.
    this.#running = world.isServerless === true ? Promise.resolve() : detached(run)
  }

  /** There is something to tell that should not wait. */
  hurry(): void {
    this.#hurry.abort()
  }

  /** Takes the report back. Idempotent. */
  async close(): Promise<void> {
    this.#closing.abort()
    await this.#running
  }
}
