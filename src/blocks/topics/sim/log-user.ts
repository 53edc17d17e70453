import { bytesFromText } from '../../../core/base/bytes.ts'
import { asAlthingError } from '../../../core/contracts/errors.ts'
import type {
  AppendRequest,
  Log,
  NewRecord,
  Partition,
  PartitionState,
  ProducerStamp,
  ReadReply,
  TransactionMarker,
} from '../../../core/contracts/log.ts'
import type { PartitionHistory } from './partition-history.ts'
import type { User } from '../../../testing/recipe-simulation/user.ts'

export interface WatchedPartition extends Partition {
  readonly history: PartitionHistory
}

/** An append, which may be sent more than once. */
export interface Draft {
  readonly id: string
  readonly to: WatchedPartition
  readonly request: AppendRequest
  /** How many attempts may have arrived. */
  attempts: number
}

const keys = ['a', 'b', 'c', 'd', 'e'].map(bytesFromText)
const sequencesPerEpoch = 1e9

/** A simulated user's calls to a log. Each is recorded in its partition's history. */
export class LogUser {
  readonly user: User
  readonly log: Log
  #drafts = 0

  static async open(user: User): Promise<LogUser> {
    return new LogUser(user, await user.insisted(() => user.store.openLog?.() as Promise<Log>))
  }

  private constructor(user: User, log: Log) {
    this.user = user
    this.log = log
  }

  draft(to: WatchedPartition, options: Omit<AppendRequest, 'records'>): Draft {
    const { random, name } = this.user
    const id = `${name}-${++this.#drafts}`
    const records = Array.from({ length: random.pick([1, 1, 2, 5]) }, (_, index): NewRecord => {
      const value = random.chance(0.1) ? undefined : random.bytes(random.pick([0, 10, 200]))
      return { key: random.pick(keys), value, headers: { append: id, index: String(index) } }
    })
    const { producer, transaction } = options
    to.history.sending({ id, records, transaction, producer: producer && orderOf(producer) })
    const compression = random.chance(0.2) ? 'gzip' : 'none'
    return { id, to, request: { ...options, records, compression }, attempts: 0 }
  }

  /** Returns true if the append succeeded. `codes` are the errors that the caller expects. */
  async send(draft: Draft, codes: readonly string[] = []): Promise<boolean> {
    const { id, to, request } = draft
    const { topic, partition, history } = to
    const call = () =>
      this.log.append({ topic, partition }, request).catch((error: unknown) => {
        if (asAlthingError(error).outcome === 'none') draft.attempts--
        throw error
      })
    draft.attempts++
    const reply = await this.user.tried(call, codes)
    if (reply !== undefined && (request.acks ?? 'quorum') === 'quorum')
      history.acknowledged(id, reply.offset as number)
    return reply !== undefined
  }

  /** Gives up on an append, and records it as rejected if no attempt can have arrived. */
  drop({ id, to, attempts }: Draft): void {
    if (attempts === 0) to.history.refused(id)
  }

  async end({ topic, partition, history }: WatchedPartition, marker: TransactionMarker): Promise<void> {
    history.ending(marker)
    await this.user.insisted(async () => this.log.endTransaction?.({ topic, partition }, marker))
    history.ended(marker)
  }

  async state({ topic, partition, history }: WatchedPartition): Promise<PartitionState | undefined> {
    const before = history.known
    const state = await this.user.tried(() => this.log.state({ topic, partition }))
    if (state !== undefined) history.stated(state, before)
    return state
  }

  /** `offset` must not be past a high watermark that any user has seen, so `future-revision` is a violation. */
  async read(from: WatchedPartition, offset: number, waitMs = 0): Promise<ReadReply | undefined> {
    const { topic, partition, history } = from
    const request = { offset, waitMs, bytesMax: this.user.random.pick([1, 500, 100_000]) }
    const call = () =>
      this.log.read({ topic, partition }, request).catch((error: unknown) => {
        const { code, details } = asAlthingError(error)
        if (code === 'compacted') return Number(details?.['start'])
        throw error
      })
    const reply = await this.user.tried(call)
    if (typeof reply === 'number') history.started(reply)
    else if (reply !== undefined) history.read(offset, reply)
    return typeof reply === 'number' ? undefined : reply
  }

  async trim({ topic, partition, history }: WatchedPartition, offset: number): Promise<void> {
    history.trimming(offset)
    if (await this.user.succeeded(() => this.log.trim({ topic, partition }, offset))) history.started(offset)
  }
}

function orderOf({ id, epoch, sequence }: ProducerStamp): { id: string; order: number } {
  return { id, order: epoch * sequencesPerEpoch + sequence }
}
