// Follows one live stream. It derives events from its cursor and the stream's head, the key with the current attempt
// and its newest chunks. It buffers nothing, so a slow consumer costs no memory.
import type { Addressee } from '../../../core/block/addressed-watch.ts'
import { withoutDeadline } from '../../../core/block/call-scope.ts'
import { insist } from '../../../core/block/insist.ts'
import type { KeyValue, WatchEvent } from '../../../core/contracts/store.ts'
import { keepingAlive, untilAborted } from '../../../core/contracts/waiting.ts'
import { olderChunks } from './live-pages.ts'
import type { LiveParts } from './live-parts.ts'
import { type Cursor, endId, eventId, type Head, headIn, isUnstarted } from './live-records.ts'
import type { LiveEvent } from './live-types.ts'

type Event = LiveEvent<unknown>

export class LiveFollower implements Addressee {
  readonly #parts: LiveParts
  readonly #key: string
  readonly #signal: AbortSignal
  #cursor: Cursor | undefined
  #head: KeyValue | undefined
  #revision = 0
  #mustRead = true
  #mayHaveEvents = true
  #wake: (() => void) | undefined
  /** The ids of the attempt whose interruption was reported, and of the one whose pages were missing. */
  #interruptedId: string | undefined
  #expiredId: string | undefined

  constructor(parts: LiveParts, key: string, cursor: Cursor | undefined, signal: AbortSignal) {
    this.#parts = parts
    this.#key = key
    this.#cursor = cursor
    this.#signal = signal
  }

  heard(event: WatchEvent): void {
    if (event.type === 'put') this.#changed(event.kv, event.kv.modRevision)
    else this.#changed(undefined, event.modRevision)
  }

  /** The watch has failed. The follower's own read then shows whether the error is permanent. */
  failed(): void {
    this.missed()
  }

  #changed(head: KeyValue | undefined, revision: number): void {
    if (revision <= this.#revision) return
    this.#head = head
    this.#revision = revision
    this.#notify()
  }

  missed(): void {
    this.#mustRead = true
    this.#notify()
  }

  /** Ends after the `end` event, or when the signal fires. */
  async *batches(): AsyncGenerator<readonly Event[]> {
    const { heads, world } = this.#parts
    const leave = (): void => {
      heads.remove(this.#key, this)
      this.#notify()
    }
    heads.add(this.#key, this)
    this.#signal.addEventListener('abort', leave)
    try {
      while (!this.#signal.aborted) {
        const events = await keepingAlive(world, this.#next())
        if (events.length > 0) yield events
        if (events.at(-1)?.type === 'end') return
      }
    } catch (error) {
      if (!this.#signal.aborted) throw error
    } finally {
      this.#signal.removeEventListener('abort', leave)
      leave()
    }
  }

  #notify(): void {
    this.#mayHaveEvents = true
    this.#wake?.()
  }

  /** Waits for the head to change. Returns the events after the cursor: chunks, or a reset for a new attempt. */
  async #next(): Promise<Event[]> {
    if (!this.#mayHaveEvents) await new Promise<void>((resolve) => (this.#wake = resolve))
    this.#signal.throwIfAborted()
    while (this.#mustRead) await this.#readHead()
    this.#mayHaveEvents = false
    const head = this.#head && headIn(this.#head)
    if (head === undefined || head.id === this.#expiredId)
      return this.#cursor === undefined ? [] : [{ type: 'end', id: endId, error: 'expired' }]
    if (this.#cursor === undefined && isUnstarted(head)) return []
    this.#cursor ??= { id: head.id, position: 0 }
    const { id, position } = this.#cursor
    if (id !== head.id || position > head.start + head.chunks.length) {
      this.#cursor = { id: head.id, position: 0 }
      this.#mayHaveEvents = true
      return [{ type: 'reset', id: eventId(head.id, 0), attempt: head.attempt }]
    }
    if (position < head.start) return await this.#catchUp(head, position)
    return [...this.#advance(id, position, head.chunks.slice(position - head.start)), ...this.#outcome(head)]
  }

  /** Reads the head. Every follower starts with this, since the watch may lag behind a cursor from another process. */
  async #readHead(): Promise<void> {
    this.#mustRead = false
    this.#head = undefined
    this.#revision = 0
    const [head] = await this.#insist(() => this.#parts.reads.read([this.#key]))
    if (head !== undefined) this.#changed(head, head.modRevision)
  }

  /** Reads chunks that have moved from the head to pages. If those have expired, the next round reports that. */
  async #catchUp(head: Head, position: number): Promise<Event[]> {
    const signal = this.#signal
    const chunks = await this.#insist(() => olderChunks(this.#parts.store, head, position, { signal }))
    this.#mayHaveEvents = true
    if (chunks.length === 0) {
      this.#expiredId = head.id
      this.#mustRead = true
    }
    return this.#advance(head.id, position, chunks)
  }

  #advance(id: string, position: number, chunks: readonly unknown[]): Event[] {
    this.#cursor = { id, position: position + chunks.length }
    return chunks.map((data, index) => ({ type: 'chunk', id: eventId(id, position + index + 1), data }))
  }

  #outcome({ id, state, error, start, chunks }: Head): Event[] {
    if (state === 'ended') return [{ type: 'end', id: endId, ...(error === undefined ? {} : { error }) }]
    if (state === 'open' || this.#interruptedId === id) return []
    this.#interruptedId = id
    return [{ type: 'interrupted', id: eventId(id, start + chunks.length) }]
  }

  #insist<T>(read: () => Promise<T>): Promise<T> {
    return withoutDeadline(() => untilAborted(insist(this.#parts.world, this.#signal, read), this.#signal))
  }
}
