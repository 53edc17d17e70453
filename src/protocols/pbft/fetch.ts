import type { NodeId } from '../raft/types.ts'
import type { MessageOf, Position } from './messages.ts'
import type { Replica } from './replica.ts'
import { chain, countFitting, type Slot } from './slot-log.ts'

/**
 * Fetches the part of the PBFT log that ends at a trusted position. It works backwards, so each answer is checked
 * against a known digest before it is kept, and any replica may answer.
 */
export class Fetch {
  readonly end: Position
  /** When the fetch began, or last made progress. */
  progressMs: number
  readonly #replica: Replica
  readonly #sources: readonly NodeId[]
  #requestCount = 0
  /** The slots after this position have arrived. */
  #front: Position
  /** The latest run of slots comes first. */
  readonly #runs: Slot[][] = []

  /** The `sources` are asked in turn, so a slow one delays the fetch only briefly. */
  constructor(replica: Replica, end: Position, sources: readonly NodeId[]) {
    this.#replica = replica
    this.end = this.#front = { index: end.index, digest: end.digest }
    this.#sources = sources
    this.progressMs = replica.nowMs
    this.ask()
  }

  /** The fetched slots that the log lacks or differs in. `undefined` until done, or if they contradict a commit. */
  get missing(): Slot[] | undefined {
    const { log, committed } = this.#replica
    if (!this.#isDone || this.end.index < committed) return undefined
    const slots = this.#runs.toReversed().flat()
    const lastShared = [this.#front, ...slots].findLast((position) => log.has(position))
    if (lastShared === undefined || lastShared.index < committed) return undefined
    return slots.slice(lastShared.index - this.#front.index)
  }

  ask(): void {
    const to = this.#sources[this.#requestCount++ % this.#sources.length]
    if (this.#isDone || to === undefined) return
    this.#replica.send(to, { kind: 'fetch', end: this.#front, after: this.#replica.committed })
  }

  receive({ start, operations }: MessageOf<'data'>): void {
    if (this.#isDone || start.index + operations.length !== this.#front.index) return
    const slots = chain(start, operations)
    if (slots.at(-1)?.digest !== this.#front.digest) return
    this.#runs.push(slots)
    this.#front = start
    this.progressMs = this.#replica.nowMs
    this.ask()
  }

  get #isDone(): boolean {
    return this.#front.index <= this.#replica.committed || this.#replica.log.has(this.#front)
  }
}

/** Serves a fetch with the last of the requested operations that fit, or `undefined` if the log has none. */
export function answerFetch(
  { log, options }: Replica,
  { end, after }: MessageOf<'fetch'>,
): MessageOf<'data'> | undefined {
  if (!log.has(end)) return undefined
  const count = countFitting(
    (i) => log.at(end.index - i)?.operation,
    end.index - after,
    options.messageBytesMax,
  )
  if (count === 0) return undefined
  const index = end.index - count
  const operations = log.slice(index, end.index).map(({ operation }) => operation)
  return { kind: 'data', start: { index, digest: log.digestAt(index) as string }, operations }
}
