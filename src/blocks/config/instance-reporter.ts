import { detached } from '../../core/base/async-context.ts'
import { bytesFromText, type ByteString } from '../../core/base/bytes.ts'
import { objectFromBytes } from '../../core/base/json-bytes.ts'
import type { LeaseParts } from '../../core/block/store-parts.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { pause, untilAborted } from '../../core/contracts/waiting.ts'
import type { KeptLease } from '../../core/leases/kept-lease.ts'
import { onOwnLease } from '../../core/leases/own-lease.ts'
import { randomId } from '../../core/block/names.ts'
import { instanceReportKey, instancesRange, globalScope } from './config-record.ts'
import type { InstanceReport } from './config-types.ts'
import { releasePlace } from './staged-release.ts'

/** The stored part of a report. The other fields are derived from its key. */
export type ReportBody = Omit<InstanceReport, 'service' | 'instance' | 'place'>

const leaseTtl = '15s'
/** The minimum time between writes. Also the maximum jitter, since all instances react to the same change. */
const spreadMs = 1_000
const retryMs = 5_000

export interface ReporterOptions extends LeaseParts {
  readonly service: string
  readonly instance: string
}

/** Publishes the configuration version that an instance runs, on a lease. Writes changes at most once a second. */
export class InstanceReporter {
  readonly #options: ReporterOptions
  readonly #key: ByteString
  readonly #closing = new AbortController()
  readonly #running: Promise<void>
  #latest: ReportBody | undefined
  #written: string | undefined
  #changed: PromiseWithResolvers<void> = Promise.withResolvers()

  constructor(options: ReporterOptions) {
    this.#options = options
    this.#key = instanceReportKey(options.service, options.instance, randomId(options.world))
    this.#running = detached(() => this.#run())
  }

  report(report: ReportBody): void {
    this.#latest = report
    this.#changed.resolve()
  }

  /** Removes the report. Safe to call more than once. */
  async close(): Promise<void> {
    this.#closing.abort()
    await this.#running
  }

  /** Waits for the first report, then writes each change. After a lost lease, it starts over on a new one. */
  async #run(): Promise<void> {
    const { world, keeper } = this.#options
    const { signal } = this.#closing
    await untilAborted(this.#changed.promise, signal).catch(() => {})
    await pause(world, world.random.integer(0, spreadMs), signal)
    const leaseOptions = {
      world,
      keeper,
      ttl: leaseTtl,
      retryMs,
      what: 'the configuration version of this instance',
    }
    await onOwnLease(leaseOptions, signal, async (lease, ended) => {
      this.#written = undefined
      while (!ended.aborted) {
        this.#changed = Promise.withResolvers()
        await this.#put(lease)
        await pause(world, spreadMs, ended)
        await untilAborted(this.#changed.promise, ended)
        await pause(world, world.random.integer(0, spreadMs), ended)
      }
    })
  }

  async #put(lease: KeptLease): Promise<void> {
    const text = JSON.stringify(this.#latest)
    if (text === this.#written) return
    await this.#options.store.txn(
      { then: [{ op: 'put', key: this.#key, value: bytesFromText(text), lease: lease.id }] },
      { signal: this.#closing.signal },
    )
    this.#written = text
  }
}

/** Parses a stored report. Returns `undefined` for a malformed one, so that it does not break a listing. */
export function decodeReport(kv: KeyValue, scope: string): InstanceReport | undefined {
  const parts = kv.key.slice(instancesRange(globalScope).key.length).split('/')
  const [service, instance] = parts
  if (parts.length !== 3 || service === undefined || instance === undefined) return undefined
  const body = objectFromBytes<ReportBody>(kv.value)
  if (typeof body?.version !== 'number' || typeof body.globalVersion !== 'number') return undefined
  const place = releasePlace(scope === globalScope ? scope : service, instance)
  return { ...(body as ReportBody), service, instance, place }
}
