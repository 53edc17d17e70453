import type { InboxEntry, InboxReader, RunChange, StoredSignal, UpdateReply } from '../storage/run-store.ts'
import type { Lifecycle } from '../model/lifecycle.ts'
import type { RunRecord } from '../model/run-record.ts'
import type { RunParts } from './run-parts.ts'

/** Begins the signal name of an update. */
export const updatePrefix = '\u0001'

/** Leaves room in the next commit. */
const maxTaken = 32

/** The task that has the run. */
interface Journal {
  readonly record: RunRecord
  readonly lifecycle: Lifecycle
  throughOutage<Result>(call: () => Promise<Result>): Promise<Result>
}

/** The signals of one run, oldest first, as they were last read. A signal leaves the store with the commit of the step that took it. */
export class RunInbox {
  /** For the next commit. */
  readonly taken: RunChange[] = []
  /** The signals that this task was the first to read. Their jobs have nothing left to announce. */
  readonly arrived: string[] = []
  readonly #parts: RunParts
  readonly #path: string
  readonly #journal: Journal | undefined
  /** A read that began before their deletion still has them. */
  readonly #takenIds = new Set<string>()
  readonly #signals = new Map<string, StoredSignal>()
  #reader: InboxReader | undefined

  constructor(parts: RunParts, path: string, journal?: Journal) {
    this.#parts = parts
    this.#path = path
    this.#journal = journal
  }

  /** A replay that only checks a history has no store, and never asks for it. */
  get reader(): InboxReader {
    return (this.#reader ??= this.#parts.runs.inbox(this.#path))
  }

  get size(): number {
    return this.#signals.size
  }

  /** No more can be taken before the next commit. */
  get isFull(): boolean {
    return this.taken.length >= maxTaken
  }

  /** Without updates and the ends of children. */
  get unread(): InboxEntry[] {
    return [...this].filter(([, { signal }]) => signal?.startsWith(updatePrefix) === false)
  }

  /** One at a time. */
  async read(): Promise<void> {
    const isKnown = (id: string): boolean => this.#takenIds.has(id) || this.#signals.has(id)
    const read = (): Promise<InboxEntry[]> => this.reader.read(this.size, isKnown)
    for (const [id, signal] of await (this.#journal?.throughOutage(read) ?? read())) {
      if (isKnown(id)) continue
      this.#signals.set(id, signal)
      this.arrived.push(id)
    }
  }

  /** The id of a signal from `InboxReader.named` is empty. */
  *[Symbol.iterator](): Generator<InboxEntry> {
    for (const [signal, value] of this.#reader?.named ?? [])
      if (this.#journal?.record.signals.taken?.includes(signal) !== true) yield ['', { signal, value }]
    yield* this.#signals
  }

  /** Replies with the next commit, to an update that has made the function throw. */
  reply(id: string, reply: UpdateReply, keepMs: number): void {
    this.taken.push({ do: 'reply', id, reply, untilMs: this.#parts.world.clock.wallMs() + keepMs })
  }

  take(id: string, signal: StoredSignal): void {
    const taken = this.#journal?.record.signals.taken ?? []
    if (id === '')
      return this.#journal?.lifecycle.note({ signals: { taken: [...taken, signal.signal ?? ''] } })
    this.#signals.delete(id)
    this.#takenIds.add(id)
    this.taken.push({ do: 'take', path: this.#path, id, signal })
  }
}
