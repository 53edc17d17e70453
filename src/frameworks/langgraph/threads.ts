import { detached } from '../../core/base/async-context.ts'
import { prefixRange } from '../../core/base/bytes.ts'
import { keySegment, nameOfSegment } from '../../core/block/names.ts'
import { openedStores } from '../../core/block/opened-store.ts'
import { keysIn } from '../../core/block/range-pages.ts'
import { reportFailure } from '../../core/contracts/background-failure.ts'
import { every } from '../../core/contracts/every.ts'
import { sortable, Thread, type ThreadParts } from './thread.ts'

const maxCachedChars = 16 * 1024 * 1024
/** The cache's charge for a thread, besides its items. */
const threadChars = 2_000

/** The threads of one checkpointer. It caches the items of the most recent ones, and deletes those that expire. */
export class Threads {
  readonly parts: ThreadParts
  readonly #cached = new Map<string, { readonly thread: Thread; readonly chars: number }>()
  #chars = 0

  constructor(parts: ThreadParts) {
    const { store, world, keepMs } = parts
    this.parts = parts
    if (keepMs === undefined) return
    const timer = detached(() => every(world.timers, Math.min(keepMs, 60_000), () => this.#sweep()))
    openedStores.get(store)?.attached.add({ close: async () => timer.cancel() })
  }

  /** Returns the thread, and makes it the newest in the cache. The oldest go once their items exceed the limit. */
  get(id: unknown): Thread {
    const segment = keySegment('thread_id', typeof id === 'number' ? String(id) : (id as string))
    const found = this.#cached.get(segment)
    // A thread that alone outgrows the cache starts afresh, which drops the items that its state no longer has.
    const isKept = found !== undefined && found.thread.heaps.chars < 4 * maxCachedChars
    const thread = isKept ? found.thread : new Thread(this.parts, segment)
    const chars = threadChars + thread.heaps.chars
    this.#chars += chars - (found?.chars ?? 0)
    this.#cached.delete(segment)
    for (const [oldest, entry] of this.#cached) {
      if (this.#chars <= maxCachedChars) break
      this.#cached.delete(oldest)
      this.#chars -= entry.chars
    }
    this.#cached.set(segment, { thread, chars })
    return thread
  }

  async *ids(): AsyncGenerator<string> {
    const heads = prefixRange(`${this.parts.root}h/`)
    for await (const { key } of keysIn(this.parts.store, { ...heads, keysOnly: true }))
      yield nameOfSegment(key.slice(heads.key.length))
  }

  async #sweep(): Promise<void> {
    const { store, world, root } = this.parts
    const end = `${root}d/${sortable(Math.floor(world.clock.wallMs()))}`
    const due = { key: `${root}d/`, end, limit: 100 }
    try {
      for await (const { key } of keysIn(store, due))
        await new Thread(this.parts, key.slice(key.lastIndexOf('/') + 1)).sweep(key)
    } catch (error) {
      reportFailure(world, 'could not delete expired LangGraph threads; retrying', error)
    }
  }
}
