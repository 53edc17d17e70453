import { prefixRange } from '../../../core/base/bytes.ts'
import { EndWatch } from '../../../core/block/end-watch.ts'
import { deleteKey, isAbsent, readKeys, writtenAt } from '../../../core/block/key-operations.ts'
import { writeTxn } from '../../../core/contracts/fenced-txn.ts'
import type { StoredJob } from '../../../core/contracts/job-store.ts'
import type { CallOptions, WriteOptions } from '../../../core/contracts/store.ts'
import { isIdFree, type Writes } from '../inbox.ts'
import type { Addition } from '../job-addition.ts'
import { headerOf } from '../job-record.ts'
import type { QueueLink } from '../queue-link.ts'
import { ascendingRuns, jobOf } from './old-records.ts'

/** Marks the record of a producer that could use the new layout. Every version's JSON parser skips it. */
const upgradedMark = ' '
const txnJobsMax = 32

export function isFromOldProducer(record: Uint8Array): boolean {
  return record[0] !== upgradedMark.charCodeAt(0)
}

/** Adds jobs as version 0.1.0 does: beside old processes, or for a role that may write only under `jobs/`. Workers move them in, and copy their ends back. */
export class OldProducer {
  readonly #link: QueueLink
  readonly #ends: EndWatch
  readonly #isUpgraded: boolean

  /** `isUpgraded`: its role may use the new layout too. */
  constructor(link: QueueLink, isUpgraded = false) {
    this.#isUpgraded = isUpgraded
    const { prefix } = link.keys
    this.#link = link
    this.#ends = new EndWatch(link.store, link.world, {
      open: `${prefix}jobs/`,
      ended: [`${prefix}done/`, `${prefix}dead/`],
    })
  }

  /** Calls `onAdded` for each job in turn: with false if its id is taken. */
  async add(
    additions: readonly Addition[],
    options: WriteOptions,
    onAdded: (isNew: boolean) => void,
  ): Promise<void> {
    const most = additions.some(({ job }) => job.uniqueForMs !== undefined) ? 1 : txnJobsMax
    const { signal, timeoutMs } = options
    for (const run of ascendingRuns(additions, ({ job }) => job.id, most)) {
      const writes = await Promise.all(run.map((addition) => this.writes(addition, { signal, timeoutMs })))
      const request = {
        compare: writes.flatMap(({ compare }) => compare),
        then: writes.flatMap(({ then }) => then),
      }
      const { succeeded } = await writeTxn(this.#link.store, request, options)
      run.forEach(() => onAdded(succeeded))
    }
  }

  /** For a transaction of the store. It fails if the id is taken. */
  async writes({ job }: Addition, call: CallOptions): Promise<Writes> {
    const { store, world, keys } = this.#link
    const key = (kind: string): string => `${keys.prefix}${kind}/${job.id}`
    const put = {
      op: 'put',
      key: key('jobs'),
      value: Buffer.from(this.#isUpgraded ? upgradedMark + job.body : job.body),
    } as const
    if (job.uniqueForMs === undefined) return { compare: [], then: [put] }
    const [done] = await readKeys(store, [key('done')], call)
    if (done && (headerOf<Partial<StoredJob>>(done.value).uniqueUntilMs ?? 0) > world.clock.wallMs())
      return { compare: [isAbsent(put.key), isAbsent(done.key)], then: [put] }
    const inNewLayout = this.#isUpgraded ? await isIdFree(this.#link, job.id) : []
    return {
      compare: [isAbsent(put.key), writtenAt(key('done'), done?.modRevision ?? 0), ...inNewLayout],
      then: [put, deleteKey(key('dead')), ...(done ? [deleteKey(done.key)] : [])],
    }
  }

  /** The open jobs that the role can see. While it keeps adding jobs, that includes those of all other producers. */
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
