import { prefixRange } from '../../../core/base/bytes.ts'
import { deleteKey, isAbsent, recordIn } from '../../../core/block/key-operations.ts'
import type {
  JobChange,
  JobCommand,
  JobEventBatch,
  JobQuery,
  JobReply,
  JobStep,
  JobStepReply,
  JobToAdd,
  QueueStatus,
  StoredJob,
  StoredJobPage,
} from '../../../core/contracts/job-store.ts'
import type { CallOptions, Compare, Operation } from '../../../core/contracts/store.ts'
import { hasEnded } from '../job-end.ts'
import { lastSegment } from '../queue-keys.ts'
import { isReplaceable, jobOf, type OldEntry, type OldRecords } from './old-records.ts'

interface Writes {
  readonly compare: Compare[]
  readonly then: Operation[]
}

const kinds = {
  waiting: 'jobs',
  delayed: 'jobs',
  active: 'active',
  completed: 'done',
  cancelled: 'done',
  dead: 'dead',
}
const pageMax = 250

/** Producers and operators add, cancel, replay, purge and pause. Only a worker needs more. */
export function fitsOldLayout(command: JobCommand): boolean {
  if (command.type === 'configure') return command.isPaused !== undefined && command.limits === undefined
  return command.type === 'add' || command.type === 'change' || command.type === 'trim'
}

/** Serves the queue contract from the old layout, so that nodes and producers can be upgraded before the workers. */
export class OldQueue {
  readonly #old: OldRecords

  constructor(old: OldRecords) {
    this.#old = old
  }

  async get(ids: readonly string[]): Promise<(StoredJob | undefined)[]> {
    return (await this.#old.read(ids)).map((entry) => jobOf(entry, this.#old.link.world.clock.wallMs()))
  }

  /** By id, as the keys are. */
  async list({ state, limit, cursor, isDescending = false }: JobQuery): Promise<StoredJobPage> {
    if (state === 'blocked') return { jobs: [] }
    const { key, end } = this.#old.range(kinds[state])
    const range =
      cursor === undefined
        ? { key, end }
        : isDescending
          ? { key, end: key + cursor }
          : { key: `${key}${cursor}\0`, end }
    const order = isDescending ? 'descending' : 'ascending'
    const { kvs, more } = await this.#old.link.store.range({
      ...range,
      order,
      limit: Math.min(limit, pageMax),
      keysOnly: true,
    })
    const jobs = await this.get(kvs.map((kv) => lastSegment(kv.key)))
    return {
      jobs: jobs.filter((job): job is StoredJob => job?.state === state),
      cursor: more ? kvs.at(-1)?.key.slice(key.length) : undefined,
    }
  }

  async status(): Promise<QueueStatus> {
    const old = this.#old
    const counted = ['jobs', 'active', 'tries', 'dead', 'done'].map((kind) => ({
      ...old.range(kind),
      countOnly: true,
    }))
    const reads = [...counted, { key: old.key('paused') }, { key: old.key('figures') }]
    const { replies } = await old.link.store.txn({ then: reads.map((read) => ({ op: 'range', ...read })) })
    const found = replies.filter((reply) => reply.op === 'range')
    const [open = 0, active = 0, tried = 0, dead = 0, completed = 0, paused] = found.map(({ count }) => count)
    const figures = found.at(-1)?.kvs[0]
    const { delayed: later = 0, retrying = tried } = figures
      ? recordIn<{ delayed?: number; retrying?: number }>(figures)
      : {}
    const idle = Math.max(0, open - active)
    const delayed = Math.min(idle, later + retrying)
    return {
      ...(await old.link.status()),
      counts: { waiting: idle - delayed, delayed, blocked: 0, active, completed, cancelled: 0, dead },
      retrying: { waiting: 0, delayed: Math.min(delayed, retrying) },
      isPaused: paused === 1,
    }
  }

  /** The old layout has no events. Each change is reported as a gap, after which the caller reads again. */
  async *gaps(signal: AbortSignal | undefined): AsyncGenerator<JobEventBatch> {
    const { store, keys } = this.#old.link
    for await (const { kind } of store.watch({ ...prefixRange(keys.prefix), signal }))
      yield { kind: kind === 'created' ? 'watching' : 'missed', position: '0-0' }
  }

  /** One transaction. `undefined`: a job has changed meanwhile, or the move has begun. */
  async run(
    { commands, txn, isAtomic = txn !== undefined, unlessKeysIn }: JobStep,
    call?: CallOptions,
  ): Promise<JobStepReply | undefined> {
    const { store } = this.#old.link
    if (unlessKeysIn && (await store.range({ ...unlessKeysIn, countOnly: true }, call)).count > 0)
      return { refused: 'keys' }
    const { compare = [], then = [] } = txn ?? {}
    const writes: Writes = { compare: [isAbsent(this.#old.key('upgrade')), ...compare], then: [...then] }
    const replies: JobReply[] = []
    for (const command of commands) replies.push(await this.#plan(command, writes))
    if (isAtomic && replies.some(passesOver)) return { refused: 'job' }
    if ((await store.txn(writes, call)).succeeded) return { replies }
    return (await store.txn({ compare }, call)).succeeded ? undefined : { refused: 'compare' }
  }

  async #plan(command: JobCommand, writes: Writes): Promise<JobReply> {
    if (command.type === 'add') {
      const added = await this.#rewrite(command.jobs, writes, afterAdd)
      return { type: 'add', ids: command.jobs.map(({ id }, i) => (added[i] ? id : undefined)) }
    }
    if (command.type === 'change') {
      const changed = await this.#rewrite(command.changes, writes, afterChange)
      return { type: 'change', versions: changed.map((isChanged) => (isChanged ? 0 : undefined)) }
    }
    if (command.type !== 'configure') return { type: 'trim', ids: [] }
    const key = this.#old.key('paused')
    writes.then.push(command.isPaused === true ? { op: 'put', key, value: new Uint8Array() } : deleteKey(key))
    return { type: 'configure' }
  }

  async #rewrite<Item extends { readonly id?: string }>(
    items: readonly Item[],
    writes: Writes,
    after: After<Item>,
  ): Promise<boolean[]> {
    const ids = items.map(({ id = '' }) => id)
    const entries = await this.#old.read(ids)
    const nowMs = this.#old.link.world.clock.wallMs()
    return items.map((item, i) => {
      const entry = entries[i] as OldEntry
      const job = after(item, jobOf(entry, nowMs), nowMs)
      if (job === 'passed-over' || ids.indexOf(entry.id) < i) return false
      writes.compare.push(...this.#old.unchanged(entry))
      writes.then.push(...this.#old.replace(entry, job))
      return true
    })
  }
}

type After<Item> = (
  item: Item,
  known: StoredJob | undefined,
  nowMs: number,
) => Parameters<OldRecords['replace']>[1] | 'passed-over'

// The header in the body tells the old dispatcher of delays, priorities and dependencies.
const afterAdd: After<JobToAdd> = ({ body, replacesEnded }, known, nowMs) =>
  known === undefined || (replacesEnded === true && isReplaceable(known, nowMs))
    ? { state: 'waiting', body, note: '', attempts: 0, atMs: 0, uniqueUntilMs: 0 }
    : 'passed-over'

const afterChange: After<JobChange> = ({ ifVersion, ifState, state, body, note }, known, nowMs) => {
  if (
    known === undefined ||
    (ifVersion ?? known.version) !== known.version ||
    ifState?.includes(known.state) === false
  )
    return 'passed-over'
  if (state === 'removed') return undefined
  const job = { ...known, state: state ?? known.state, body: body ?? known.body, note: note ?? known.note }
  return hasEnded(known) ? job : { ...job, atMs: nowMs }
}

function passesOver(reply: JobReply): boolean {
  return (
    (reply.type === 'add' && reply.ids.includes(undefined)) ||
    (reply.type === 'change' && reply.versions.includes(undefined))
  )
}
