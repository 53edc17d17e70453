import type { Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { keySegment } from '../../core/block/names.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import { Uuids } from '../../blocks/ids/uuids.ts'
import type { BullKeys } from './bull-keys.ts'

/** The rows that jobs have written to their logs. */
export class JobLogs {
  readonly #store: Store
  readonly #keys: BullKeys
  readonly #rowIds: Uuids

  constructor(store: Store, world: World, keys: BullKeys) {
    this.#store = store
    this.#keys = keys
    this.#rowIds = new Uuids(world)
  }

  /** Returns how many there are. */
  async add(job: string, row: string, keep = Infinity): Promise<number> {
    const id = keySegment('jobId', job)
    const key = this.#keys.of('logs', id, this.#rowIds.v7())
    await this.#store.txn({ then: [{ op: 'put', key, value: Buffer.from(row) }] })
    const { count } = await this.#store.range({ ...this.#keys.range('logs', id), countOnly: true })
    if (count > keep) await this.trim(job, keep)
    return Math.min(count, keep)
  }

  /** All but the newest `keep` go. */
  async trim(job: string, keep: number): Promise<void> {
    const range = this.#keys.range('logs', keySegment('jobId', job))
    const { kvs } = await readWholeRange(this.#store, { ...range, keysOnly: true })
    const firstKept = keep === 0 ? undefined : kvs.at(-keep)?.key
    if (kvs.length <= keep) return
    await this.#store.txn({ then: [{ op: 'delete', ...range, end: firstKept ?? range.end }] })
  }

  async list(job: string): Promise<readonly string[]> {
    const { kvs } = await readWholeRange(this.#store, this.#keys.range('logs', keySegment('jobId', job)))
    return kvs.map(({ value }) => Buffer.from(value).toString())
  }
}
