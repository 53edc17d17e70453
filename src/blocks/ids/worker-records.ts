import { objectFromBytes } from '../../core/base/json-bytes.ts'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { keySegment } from '../../core/block/names.ts'
import { layoutOf, type SnowflakeLayout } from '../../protocols/snowflake/layout.ts'

/** How many former holders of a worker id are remembered. */
export const maxHolders = 16

/** A worker ID's high-water mark, which is kept for ever. Every ID generated with it has a timestamp below `until`. */
export interface WorkerMark {
  /** Milliseconds since the layout's epoch. */
  readonly until: number
  /** The fencing token of the holder that wrote the mark. */
  readonly token: number
  /** A random text, by which a writer recognises its own write. */
  readonly nonce: string
}

/** One holder of a worker ID. It generated all IDs with a timestamp in `from <= time < until`. */
export interface WorkerTenure {
  readonly label: string
  readonly from: number
  /** Absent for the last holder, whose time ends at the mark. */
  readonly until?: number
}

/** The store keys in which one Snowflake namespace records its layout, and who holds or has held each worker ID. */
export class WorkerKeys {
  readonly #prefix: string

  constructor(namespace: string) {
    this.#prefix = `/althing/ids/snowflake/${keySegment('namespace', namespace)}`
  }

  get layout(): string {
    return `${this.#prefix}/layout`
  }

  /** This key is attached to the holder's lease, so it exists exactly as long as the worker ID is held. */
  held(datacentre: number, worker: number): string {
    return `${this.heldPrefix(datacentre)}${digits(worker)}`
  }

  heldPrefix(datacentre: number): string {
    return `${this.#prefix}/held/${digits(datacentre)}/`
  }

  mark(datacentre: number, worker: number): string {
    return `${this.markPrefix(datacentre)}${digits(worker)}`
  }

  markPrefix(datacentre: number): string {
    return `${this.#prefix}/marks/${digits(datacentre)}/`
  }

  history(datacentre: number, worker: number): string {
    return `${this.#prefix}/history/${digits(datacentre)}/${digits(worker)}`
  }
}

function digits(index: number): string {
  return String(index).padStart(5, '0')
}

/** Returns the worker ID in a key under {@link WorkerKeys.heldPrefix} or {@link WorkerKeys.markPrefix}. */
export function workerOfKey(key: string): number {
  return Number(key.slice(-5))
}

export function decodeMark(kv: KeyValue): WorkerMark {
  const { until, token, nonce } = parsed(kv) as Partial<WorkerMark>
  if (!Number.isSafeInteger(until) || typeof token !== 'number' || typeof nonce !== 'string')
    throw corrupt(kv)
  return { until: until as number, token, nonce }
}

export function decodeHistory(kv: KeyValue | undefined): readonly WorkerTenure[] {
  if (kv === undefined) return []
  const tenures = parsed(kv)
  if (!Array.isArray(tenures)) throw corrupt(kv)
  return tenures as readonly WorkerTenure[]
}

export function decodeLayout(kv: KeyValue): SnowflakeLayout {
  return layoutOf(parsed(kv) as Partial<SnowflakeLayout>)
}

function parsed(kv: KeyValue): unknown {
  const value = objectFromBytes(kv.value)
  if (value === undefined) throw corrupt(kv)
  return value
}

/** An unreadable record must stop the generator, since a guess could produce duplicate IDs. */
export function corrupt(kv: KeyValue): AlthingError {
  return refusal('corrupt', `the value of ${kv.key} is damaged, or was written by an incompatible version`, {
    key: kv.key,
  })
}
