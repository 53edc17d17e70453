import { detached } from '../../core/base/async-context.ts'
import { bytesFromText, type ByteString } from '../../core/base/bytes.ts'
import { createDeferred, type Deferred } from '../../core/base/deferred.ts'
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

/** Without what the key says. */
export type ReportBody = Omit<InstanceReport, 'service' | 'instance' | 'place'>

const leaseTtl = '15s'
/** Between two writes of one instance; and the first of many after the same change come spread over as long. */
const spreadMs = 1_000
const retryMs = 5_000

export interface ReporterOptions extends LeaseParts {
  readonly service: string
  readonly instance: string
}

/** Tells in the store what an instance runs, for as long as it lives: at most one write a second, and none while nothing changes. */
export class InstanceReporter {
  readonly #options: ReporterOptions
  readonly #key: ByteString
  readonly #closing = new AbortController()
  readonly #running: Promise<void>
  #latest: ReportBody | undefined
  #written: string | undefined
  #changed: Deferred<void> = createDeferred()

  constructor(options: ReporterOptions) {
    this.#options = options
    this.#key = instanceReportKey(options.service, options.instance, randomId(options.world))
    this.#running = detached(() => this.#run())
  }

  tell(report: ReportBody): void {
    this.#latest = report
    this.#changed.resolve()
  }

  /** Takes it back. Idempotent. */
  async close(): Promise<void> {
    this.#closing.abort()
    await this.#running
  }

  async #run(): Promise<void> {
    const { world, keeper } = this.#options
    const { signal } = this.#closing
    await untilAborted(this.#changed.promise, signal).catch(() => {})
    await pause(world, world.random.integer(0, spreadMs), signal)
    const lasting = {
      world,
      keeper,
      ttl: leaseTtl,
      retryMs,
      what: 'the configuration version of this instance',
    }
    await onOwnLease(lasting, signal, async (lease, ended) => {
      this.#written = undefined
      while (!ended.aborted) {
        this.#changed = createDeferred()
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

/** `undefined` for an entry of another form: it harms no other. */
export function decodeReport(kv: KeyValue, scope: string): InstanceReport | undefined {
  const parts = kv.key.slice(instancesRange(globalScope).key.length).split('/')
  const [service, instance] = parts
  if (parts.length !== 3 || service === undefined || instance === undefined) return undefined
  const body = objectFromBytes<ReportBody>(kv.value)
  if (typeof body?.version !== 'number' || typeof body.globalVersion !== 'number') return undefined
  const place = releasePlace(scope === globalScope ? scope : service, instance)
  return { ...(body as ReportBody), service, instance, place }
}
