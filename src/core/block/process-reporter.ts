import { forUpkeep } from '../contracts/beat.ts'
import { withAnySignal } from '../base/any-signal.ts'
import { detached } from '../base/async-context.ts'
import { pause } from '../contracts/waiting.ts'
import { onOwnLease } from '../leases/own-lease.ts'
import { putJson } from './key-operations.ts'
import { randomId } from './names.ts'
import type { LeaseParts } from './store-parts.ts'

const leaseTtl = '20s'
const everyMs = 5_000
const retryMs = 5_000

export interface ProcessReporterOptions extends LeaseParts {
  /** The prefix of the report's key, which ends with a random id. */
  readonly prefix: string
  /** Names the report in the log, when it cannot be written. */
  readonly what: string
  readonly report: () => unknown
}

/** Publishes a report about this process in the store, every five seconds if it has changed. */
export class ProcessReporter {
  readonly #closing = new AbortController()
  readonly #running: Promise<void>
  #hurry = new AbortController()

  constructor({ store, world, keeper, prefix, what, report }: ProcessReporterOptions) {
    const { signal } = this.#closing
    const key = prefix + randomId(world)
    const leaseOptions = { world, keeper, ttl: leaseTtl, retryMs, what }
    const sleep = (delayMs: number, ended: AbortSignal): Promise<void> =>
      withAnySignal([ended, this.#hurry.signal], (either) => pause(forUpkeep(world), delayMs, either))
    const run = async (): Promise<void> => {
      await sleep(world.random.integer(0, everyMs), signal)
      await onOwnLease(leaseOptions, signal, async (lease, ended) => {
        for (let written = ''; !ended.aborted; await sleep(everyMs, ended)) {
          this.#hurry = new AbortController()
          const content = report()
          const text = JSON.stringify(content)
          if (text === written) continue
          await store.txn({ then: [putJson(key, content, lease.id)] }, { signal: ended })
          written = text
        }
      })
    }
    // A serverless client is silent between calls.
    this.#running = world.isServerless === true ? Promise.resolve() : detached(run)
  }

  /** Publishes the next report at once. */
  hurry(): void {
    this.#hurry.abort()
  }

  /** Removes the report. Idempotent. */
  async close(): Promise<void> {
    this.#closing.abort()
    await this.#running
  }
}
