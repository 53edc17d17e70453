import { detached } from '../../core/base/async-context.ts'
import { byCreation, readWholeRange } from '../../core/block/range-pages.ts'
import type { KeyValue, Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import type { Line } from './line.ts'

export interface WholeLine {
  readonly revision: number
  /** In the order of their creation. */
  readonly kvs: readonly KeyValue[]
  readonly setting: KeyValue | undefined
}

export async function readLine(store: Store, { span, setting }: Line): Promise<WholeLine> {
  const { revision, kvs } = await readWholeRange(store, span)
  return { revision, kvs: byCreation(kvs), setting: kvs.find(({ key }) => key === setting) }
}

/** Waiters of one semaphore that wake in the same turn of the event loop share one read of its line. */
export class LineReads {
  readonly #store: Store
  readonly #world: World
  readonly #next = new Map<string, { readers: number; readonly read: Promise<WholeLine | undefined> }>()

  constructor(store: Store, world: World) {
    this.#store = store
    this.#world = world
  }

  /** `undefined` for a lone waiter, which reads less by itself. */
  together(line: Line): Promise<WholeLine | undefined> {
    const { span } = line
    const read = async (): Promise<WholeLine | undefined> => {
      await new Promise<void>((resolve) => this.#world.timers.immediate(resolve))
      this.#next.delete(span.key)
      return next.readers > 1 ? await readLine(this.#store, line) : undefined
    }
    const next = this.#next.get(span.key) ?? { readers: 0, read: detached(read) }
    this.#next.set(span.key, next)
    next.readers += 1
    return next.read
  }
}
