import { prefixRange } from '../../../core/base/bytes.ts'
import { EndWatch } from '../../../core/block/end-watch.ts'
import { deleteKey, isAbsent, readKeys, writtenAt } from '../../../core/block/key-operations.ts'
import { writeTxn } from '../../../core/contracts/fenced-txn.ts'
import type { StoredJob } from '../../../core/contracts/job-store.ts'
import type { CallOptions, WriteOptions } from '../../../core/contracts/store.ts'
import type { Writes } from '../inbox.ts'
import type { Addition } from '../job-addition.ts'
import { headerOf } from '../job-record.ts'
import type { QueueLink } from '../queue-link.ts'
import { jobOf } from './old-records.ts'

/** Adds jobs as version 0.1.0 does, for a role that may write only under `jobs/`. Workers move them in, and copy their ends back. */
export class OldProducer {
  readonly #link: QueueLink
  readonly #ends: EndWatch

  constructor(link: QueueLink) {
    const { prefix } = link.keys
    this.#link = link
    this.#ends = new EndWatch(link.store, link.world, {
      open: `${prefix}jobs/`,
      ended: [`${prefix}done/`, `${prefix}dead/`],
    })
  }

  /** False: its id is taken. */
  async add(addition: Addition, options: WriteOptions): Promise<boolean> {
    return (await writeTxn(this.#link.store, await this.writes(addition, options), options)).succeeded
  }

  /** For a transaction of the store. It fails if the id is taken. */
  async writes({ job }: Addition, call: CallOptions): Promise<Writes> {
    const { store, world, keys } = this.#link
    const key = (kind: string): string => `${keys.prefix}${kind}/${job.id}`
    const put = { op: 'put', key: key('jobs'), value: Buffer.from(job.body) } as const
    if (job.uniqueForMs === undefined) return { compare: [], then: [put] }
    const [done] = await readKeys(store, [key('done')], call)
    if (done && (headerOf<Partial<StoredJob>>(done.value).uniqueUntilMs ?? 0) > world.clock.wallMs())
      return { compare: [isAbsent(put.key), isAbsent(done.key)], then: [put] }
    return {
      compare: [isAbsent(put.key), writtenAt(key('done'), done?.modRevision ?? 0)],
      then: [put, deleteKey(key('dead')), ...(done ? [deleteKey(done.key)] : [])],
    }
  }

  /** The open jobs of all old producers. The role cannot see the others. */
  async length(call: CallOptions): Promise<number> {
    const { store, keys } = this.#link
    return (await store.range({ ...prefixRange(`${keys.prefix}jobs/`), countOnly: true }, call)).count
  }

  async endOf(id: string, signal: AbortSignal): Promise<StoredJob | undefined> {
    const ended = await this.#ends.of(id, signal)
    return jobOf(
      { id, ended, open: undefined, tries: undefined, standIn: undefined, assignment: undefined },
      0,
    )
  }
}
