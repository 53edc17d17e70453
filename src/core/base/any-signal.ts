// In place of `AbortSignal.any`, which has two faults on Node.js 20. A signal of `AbortSignal.timeout` among its sources can be
// collected, and then never fires. And a source that lives long keeps a little of every signal that was ever made from it.
import { sharedAbortController } from './shared-abort.ts'

type Sources = readonly (AbortSignal | undefined)[]

/** All share one listener: Node.js warns when a caller's signal has more than ten. */
class Followers extends Set<LinkedSignal> {
  handleEvent({ target }: Event): void {
    for (const follower of this) follower.abort((target as AbortSignal).reason)
  }
}

const followersOf = new WeakMap<AbortSignal, Followers>()

/** Fires with the first of its sources. They keep it in memory until then, or until it is released. */
export class LinkedSignal {
  readonly #controller = sharedAbortController()
  readonly #sources: AbortSignal[] = []
  readonly signal: AbortSignal = this.#controller.signal

  constructor(sources: Sources) {
    const fired = sources.find((source) => source?.aborted)
    if (fired !== undefined) this.abort(fired.reason)
    else for (const source of sources) if (source !== undefined) this.#follow(source)
  }

  abort(reason?: unknown): void {
    this.release()
    this.#controller.abort(reason)
  }

  release(): void {
    for (const source of this.#sources.splice(0)) {
      const followers = followersOf.get(source) as Followers
      followers.delete(this)
      if (followers.size === 0) source.removeEventListener('abort', followers)
    }
  }

  #follow(source: AbortSignal): void {
    const followers = followersOf.get(source) ?? new Followers()
    followersOf.set(source, followers)
    if (followers.size === 0) source.addEventListener('abort', followers)
    followers.add(this)
    this.#sources.push(source)
  }
}

/** For sources of which one fires when the signal's work is over. Otherwise use {@link withAnySignal}. */
export function anySignal(sources: Sources): AbortSignal {
  return new LinkedSignal(sources).signal
}

/** Gives the work a signal that follows the sources until the work has ended. */
export async function withAnySignal<T>(
  sources: Sources,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const linked = new LinkedSignal(sources)
  try {
    return await work(linked.signal)
  } finally {
    linked.release()
  }
}

/** The same for a sequence, each time it is read. The signal also fires when the reader stops. */
export function eachWithAnySignal<T>(
  sources: Sources,
  items: (signal: AbortSignal) => AsyncIterable<T>,
): AsyncIterable<T> {
  return {
    async *[Symbol.asyncIterator]() {
      const linked = new LinkedSignal(sources)
      try {
        yield* items(linked.signal)
      } finally {
        linked.abort()
      }
    },
  }
}
